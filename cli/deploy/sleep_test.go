package deploy

import (
	"io"
	"strings"
	"testing"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/holtapi"
)

const asleep = `{type: holt.dev/Asleep, status: "True", reason: Asleep}`

func TestADeployOfASleepingApp(t *testing.T) {
	const rejected = `, {type: ` + string(guard.Condition) + `, status: "False"}`
	for name, c := range map[string]struct {
		generation int64
		conditions string
		verdict    guard.State
		// want is the state of a workload that is ready.
		want string
	}{
		"unchanged":               {1, asleep, "", "is asleep"},
		"changed":                 {2, asleep, "", ""},
		"rejected":                {1, asleep + rejected, guard.Rejected, ""},
		"about to be tried again": {1, asleep + rejected, guard.Trying, ""},
	} {
		live := parseWorkload(t, "Deployment", "spec: {replicas: 1}, status: {observedGeneration: 1, conditions: ["+c.conditions+"]}")
		live.SetGeneration(c.generation)
		live.SetAnnotations(map[string]string{guard.Annotation: "1m"})
		current := newObject(apply.ReplicaSet, "shop", "web-2")
		current.SetAnnotations(map[string]string{guard.StateAnnotation: string(c.verdict)})
		w := workload{live: live, revisions: []object{current, newObject(apply.ReplicaSet, "shop", "web-1")}}
		o := quietExecutor(io.Discard).observe(t.Context(), &step{object: live}, w)
		if o.state != c.want || o.ready != (c.want != "") {
			t.Errorf("%s: got %+v", name, o)
		}
	}
}

func TestARejectedAppThatSleepsNeedsNoRollback(t *testing.T) {
	live := parseWorkload(t, "Deployment", "spec: {replicas: 1}, status: {conditions: ["+asleep+"]}")
	revisions := []object{newObject(apply.ReplicaSet, "shop", "web-2"), newObject(apply.ReplicaSet, "shop", "web-1")}
	var out strings.Builder
	Options{Out: &out}.explain(t.Context(), workload{live: live, revisions: revisions}, holtapi.Diagnosis{})
	if got := out.String(); !strings.Contains(got, "is asleep, and has not been replaced") || strings.Contains(got, "have stopped") {
		t.Error(got)
	}
}
