package deploy

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/yaml"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
)

func parseWorkload(t *testing.T, kind, fields string) object {
	t.Helper()
	group := "apps"
	if kind == "Job" {
		group = "batch"
	}
	text := fmt.Sprintf("{apiVersion: %s/v1, kind: %s, metadata: {name: web, namespace: shop}, %s}", group, kind, fields)
	u := new(unstructured.Unstructured)
	testkit.Must(t, yaml.Unmarshal([]byte(text), &u.Object))
	return u
}

// quietExecutor has no cluster, and finds no problem in any object.
func quietExecutor(out io.Writer) *executor {
	o := Options{Out: out, Diagnose: func(context.Context, *client.Client, string, string, string) (holtapi.Diagnosis, error) {
		return holtapi.Diagnosis{}, nil
	}}
	return &executor{Deployed: &Deployed{Options: o}, plan: &plan{}}
}

func TestAHeldRolloutIsNotCalledDeployed(t *testing.T) {
	const (
		paused   = "spec: {replicas: 2, paused: true}"
		oldPods  = ", status: {replicas: 2, availableReplicas: 2}"
		deployed = "The project shop is deployed."
		waits    = "the deploy keeps waiting"
	)
	for name, c := range map[string]struct{ kind, inFiles, live, want string }{
		"paused by hand":             {"Deployment", "", paused + oldPods, "holt rollout resume deployment/web -n shop"},
		"paused by hand, unchanged":  {"Deployment", "", paused + ", status: {replicas: 2, updatedReplicas: 2, availableReplicas: 2}", deployed},
		"paused by hand, and broken": {"Deployment", "", paused + ", status: {replicas: 2, updatedReplicas: 2}", waits},
		"suspended by hand":          {"Job", "", "spec: {suspend: true}", "holt patch job/web -n shop -p"},
		"suspended in the files":     {"Job", "spec: {suspend: true}", "spec: {suspend: true}", "not fully rolled out in job/web"},
		"paused from the start":      {"Deployment", paused, paused, "not fully rolled out in deployment/web"},
		"paused in the files": {"Deployment", paused, paused + oldPods,
			"and deploy again.\nThe project shop is applied, but not fully rolled out in deployment/web."},
		"OnDelete": {"StatefulSet", "", "spec: {replicas: 2, updateStrategy: {type: OnDelete}}" + oldPods, "its update strategy is OnDelete"},
		"a partition": {"StatefulSet", "", "spec: {replicas: 2, updateStrategy: {rollingUpdate: {partition: 2}}}" + oldPods,
			"its partition is 2"},
		"an old pod that is being scaled away": {"StatefulSet", "",
			"spec: {replicas: 1}, status: {replicas: 2, updatedReplicas: 1, availableReplicas: 1}", waits},
		"the old pod has been scaled away": {"StatefulSet", "",
			"spec: {replicas: 1}, status: {replicas: 1, updatedReplicas: 1, availableReplicas: 1}", deployed},
		"asleep, while its pods stop": {"StatefulSet", "", "spec: {replicas: 2}, status: {replicas: 2, conditions: [" + asleep + "]}", deployed},
		"a DaemonSet with OnDelete": {"DaemonSet", "",
			"spec: {updateStrategy: {type: OnDelete}}, status: {desiredNumberScheduled: 1, currentNumberScheduled: 1, numberAvailable: 1}",
			"not fully rolled out in daemonset/web"},
	} {
		var out strings.Builder
		e := quietExecutor(&out)
		live := parseWorkload(t, c.kind, c.live)
		o := e.observe(t.Context(), &step{object: parseWorkload(t, c.kind, c.inFiles)}, workload{live: live})
		switch {
		case o.ready:
			e.noteIfHeld(live)
			out.WriteString((&planner{version: &version{}, project: project{name: "shop"}}).result(e.held))
		case o.failed:
			out.WriteString(o.why.Findings[0].Command)
		default:
			out.WriteString(waits)
		}
		if !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: want %q in: %s", name, c.want, &out)
		}
	}
}
