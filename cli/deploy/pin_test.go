package deploy

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/holt-project/holt/cli/imagebuild"
	"github.com/holt-project/holt/internal/testkit"
)

func TestEveryUseOfABuiltImageGetsTheNewDigest(t *testing.T) {
	const pinned = "holt.local/shop/base@sha256:new"
	workload := parseWorkload(t, "Deployment", `spec: {template: {spec: {
		initContainers: [{image: holt.local/shop/base}],
		containers: [{image: "holt.local/shop/base:latest"}, {image: debian}],
		volumes: [{image: {reference: "holt.local/shop/base:latest"}}, {emptyDir: {}}]}}}`)
	r := &renderer{builtAs: func(image string) (imagebuild.Result, bool) {
		return imagebuild.Result{Pinned: pinned}, strings.HasPrefix(image, "holt.local/shop/base")
	}}
	testkit.Must(t, r.pinImages(t.Context(), []object{workload}))
	got := fmt.Sprint(workload.Object)
	if strings.Count(got, pinned) != 3 || !strings.Contains(got, "image:debian") {
		t.Errorf("want %s three times, and debian unchanged, in %s", pinned, got)
	}
}

func TestDefaultImageNamesWorkInAnotherNamespace(t *testing.T) {
	dir := t.TempDir()
	files := fstest.MapFS{"compose.yaml": {Data: []byte(`{name: my_shop, services: {base: {build: {dockerfile_inline: FROM scratch}}}}`)}}
	testkit.Must(t, os.CopyFS(dir, files))
	for name, images := range map[string][]string{"": {"my_shop-base", "staging-base"}, "other": {"other-base", "staging-base"}} {
		project, err := Load(t.Context(), Source{Path: dir, Name: name, Namespace: "staging"})
		testkit.Must(t, err)
		for _, image := range images {
			if !project.compose.Builds[0].Images.Contains(image) || project.namespace != "staging" {
				t.Errorf("with the name %q, %s is not built in staging", name, image)
			}
		}
	}
}
