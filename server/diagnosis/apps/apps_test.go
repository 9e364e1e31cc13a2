package apps_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/console/consoletest"
	"github.com/holt-project/holt/server/diagnosis/apps"
)

func put(c *consoletest.Cluster, resource, name, owner, fields string) *fsm.Object {
	obj := c.Object(resource, "default/"+name, fields)
	obj.SetUID(types.UID(name))
	obj.SetCreationTimestamp(metav1.NewTime(created))
	if ref := strings.Fields(owner); len(ref) > 0 {
		obj.SetOwnerReferences([]metav1.OwnerReference{{APIVersion: ref[0], Kind: ref[1], Name: ref[2], UID: types.UID(ref[2]), Controller: new(true)}})
	}
	c.Put(obj)
	o, _ := c.Store.View().Get(fsm.Key{Resource: resource, Namespace: "default", Name: name})
	return o
}

var created = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func at(seconds time.Duration) string {
	return strconv.Quote(created.Add(seconds * time.Second).Format(time.RFC3339))
}

func TestOf(t *testing.T) {
	c := consoletest.New(t)
	put(c, "jobs.batch", "nightly-1", "batch/v1 CronJob nightly", "")
	put(c, "replicasets.apps", "cycle", "apps/v1 ReplicaSet cycle", "")
	for owner, want := range map[string]string{
		"":                              "default/pod/p",
		"batch/v1 Job nightly-1":        "default/cronjob/nightly",
		"apps/v1 ReplicaSet gone-abc":   "default/deployment/gone",
		"apps/v1 ReplicaSet cycle":      "default/replicaset/cycle",
		"apps/v1 StatefulSet a/b":       "default/pod/p",
		"example.com/v1 StatefulSet db": "default/pod/p",
	} {
		pod := put(c, "pods", "p", owner, "metadata: {labels: {pod-template-hash: abc}}")
		if got := apps.Of(c.Store.View(), pod); apps.ID(got) != want || apps.Is(pod) != (got == pod.Key) {
			t.Errorf("owner %q: got %s, want %s", owner, got, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, id := range []string{"default/deployment/shop", "a/pod/b/c", "/pod/a", "a/secret/b", "a/pod/b\x00c"} {
		f.Add(id)
	}
	f.Fuzz(func(t *testing.T, id string) {
		if key, ok := apps.Parse(id); ok && (apps.ID(key) != id || key.Namespace == "" || strings.ContainsAny(key.Namespace+key.Name, "/\x00")) {
			t.Errorf("%q gives %v", id, key)
		}
	})
}

func TestHealthFollowsThePod(t *testing.T) {
	placed := func(ready string, since time.Duration, container string) string {
		return fmt.Sprintf(`spec: {nodeName: n1}, status: {conditions: [{type: Ready, status: %q, lastTransitionTime: %s}], containerStatuses: [{%s}]}`, ready, at(since), container)
	}
	const unschedulable = `status: {conditions: [{type: PodScheduled, status: "False", reason: Unschedulable}]}`
	running := "state: {running: {startedAt: " + at(0) + "}}"
	restarted := func(ran time.Duration) string {
		return placed("True", 0, running+", restartCount: 9, lastState: {terminated: {startedAt: "+at(-300-ran)+", finishedAt: "+at(-300)+"}}")
	}
	c := consoletest.New(t)
	c.Put(c.Object("nodes", "/lost", `status: {conditions: [{type: Ready, status: Unknown}]}`))
	app := put(c, "statefulsets.apps", "db", "", "")
	// want has the state and the health at first, and again at each Recheck of the pod.
	for _, test := range []struct{ pod, want string }{
		{"", "waiting progressing, 5m0s waiting down"},
		{unschedulable, "waiting down"},
		{"spec: {volumes: [{persistentVolumeClaim: {}}]}, " + unschedulable, "waiting progressing, 10s waiting down"},
		{placed("False", 0, "state: {waiting: {reason: ContainerCreating}}"), "starting progressing, 5m0s failing down"},
		{placed("False", 0, "state: {waiting: {reason: ErrImagePull}}"), "failing down"},
		{placed("False", 0, "state: {terminated: {exitCode: 1}}"), "failing down"},
		{placed("False", 0, "state: {terminated: {exitCode: 0}}"), "ending progressing"},
		{"spec: {schedulingGates: [{name: queue}]}", "waiting progressing"},
		{placed("False", 60, running), "failing down"},
		{placed("True", 0, running), "ready healthy"},
		{restarted(20), "failing down, 5s failing degraded, 50s ready healthy"},
		{restarted(3600), "ready healthy"},
		{"spec: {nodeName: lost}", "unknown down"},
		{"spec: {nodeName: lost}, metadata: {deletionTimestamp: " + at(0) + "}", "ending down"},
		{"status: {phase: Failed}, metadata: {deletionTimestamp: " + at(0) + "}", "ending progressing"},
		{"status: {phase: Failed}", "failing down"},
	} {
		pod := put(c, "pods", "p", "apps/v1 StatefulSet db", test.pod).Value.(*corev1.Pod)
		got := ""
		for now := created; !now.IsZero(); {
			s := apps.PodStatusOf(c.Store.View(), pod, now)
			got += fmt.Sprintf(", %s %s %s", now.Sub(created), s.State, apps.StatusOf(c.Store.View(), app, now).Health)
			now = s.Recheck
		}
		consoletest.Equal(t, test.pod, strings.TrimPrefix(got, ", 0s "), test.want)
	}
}

func TestHealthWithoutPods(t *testing.T) {
	c := consoletest.New(t)
	put(c, "events", "e", "", "reason: FailedCreate, involvedObject: {uid: refused}")
	put(c, "jobs.batch", "j", "batch/v1 CronJob failed", `status: {conditions: [{type: Failed, status: "True"}]}`)
	for app, want := range map[*fsm.Object]apps.Health{
		put(c, "deployments.apps", "new", "", ""):                                                                 apps.Progressing,
		put(c, "deployments.apps", "off", "", "spec: {replicas: 0}"):                                              apps.Idle,
		put(c, "deployments.apps", "quota", "", `status: {conditions: [{type: ReplicaFailure, status: "True"}]}`): apps.Down,
		put(c, "statefulsets.apps", "refused", "", ""):                                                            apps.Down,
		put(c, "jobs.batch", "done", "", `status: {conditions: [{type: Complete, status: "True"}]}`):              apps.Idle,
		put(c, "cronjobs.batch", "unused", "", ""):                                                                apps.Idle,
		put(c, "cronjobs.batch", "failed", "", ""):                                                                apps.Down,
	} {
		consoletest.Equal(t, app.Name, apps.StatusOf(c.Store.View(), app, created).Health, want)
	}
}
