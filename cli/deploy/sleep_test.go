package deploy

import (
	"context"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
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
		current := newObject(replicaSetKind, "shop", "web-2")
		current.SetAnnotations(map[string]string{guard.StateAnnotation: string(c.verdict)})
		w := workload{live: live, revisions: []object{current, newObject(replicaSetKind, "shop", "web-1")}}
		diagnose := func(context.Context, *client.Client, string, string, string) (holtapi.Diagnosis, error) {
			return holtapi.Diagnosis{}, nil
		}
		r := &run{Options: Options{Diagnose: diagnose}, record: &record{ready: map[string]string{}}}
		o := r.observe(t.Context(), live, w)
		r.rememberReady(w)
		isRemembered := len(r.record.ready) > 0
		if o.state != c.want || o.ready != (c.want != "") || isRemembered != o.ready {
			t.Errorf("%s: got %+v, and the record has %v", name, o, r.record.ready)
		}
	}
}

func TestARejectedAppThatSleepsNeedsNoRollback(t *testing.T) {
	live := parseWorkload(t, "Deployment", "spec: {replicas: 1}, status: {conditions: ["+asleep+"]}")
	revisions := []object{newObject(replicaSetKind, "shop", "web-2"), newObject(replicaSetKind, "shop", "web-1")}
	var out strings.Builder
	r := &run{Options: Options{Out: &out}, record: &record{ready: map[string]string{keyOf(live).String(): "web-1"}}}
	r.printRollback(workload{live: live, revisions: revisions}, nil)
	if got := out.String(); !strings.Contains(got, "is asleep, and has not been replaced") || strings.Contains(got, "rollout undo") {
		t.Error(got)
	}
}

func TestASleepingServiceIsNoTask(t *testing.T) {
	const spec = `spec: {replicas: 1, template: {metadata: {annotations: {` + composepod.MayFinishAnnotation + `: "true"}}}}`
	for conditions, want := range map[string]int{"": 1, asleep: 0} {
		r := &run{tasks: map[key]object{}}
		live := parseWorkload(t, "Deployment", spec+", status: {conditions: ["+conditions+"]}")
		testkit.Must(t, r.noteIfTask(t.Context(), live, live))
		if len(r.tasks) != want {
			t.Errorf("with the conditions [%s], there are %d tasks", conditions, len(r.tasks))
		}
	}
}
