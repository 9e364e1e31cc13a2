package deploy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/internal/testkit"
)

func TestEveryUseOfABuiltImageGetsTheNewDigest(t *testing.T) {
	const pinned = "holt.local/shop/base@sha256:new"
	workload := parseWorkload(t, "Deployment", `spec: {template: {spec: {
		initContainers: [{image: holt.local/shop/base}],
		containers: [{image: "holt.local/shop/base:latest"}, {image: debian}],
		volumes: [{image: {reference: "holt.local/shop/base:latest"}}, {emptyDir: {}}]}}}`)
	r := &builder{
		project: &Project{namespace: "shop"},
		builds:  []*build{{Build: compose.Build{Name: "base"}, pinned: pinned}},
	}
	testkit.Must(t, r.pinImages(t.Context(), []object{workload}))
	got := fmt.Sprint(workload.Object)
	if strings.Count(got, pinned) != 3 || !strings.Contains(got, "image:debian") {
		t.Errorf("want %s three times, and debian unchanged, in %s", pinned, got)
	}
}
