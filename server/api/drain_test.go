package api_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/objects/features"
	"github.com/holt-project/holt/server/objects/podmove"
)

// drained has a Deployment whose only pod, "old", is on the cordoned node n1. No controller runs.
type drained struct {
	*cluster
	set      appsv1.ReplicaSet
	original *corev1.Pod
	elapsed  atomic.Int64
}

const podsOfDefault = "/api/v1/namespaces/default/pods"

// newDrained adds podSpec, which is empty or starts with a comma, to the spec of the pod.
func newDrained(t *testing.T, podSpec string) *drained {
	d := &drained{}
	start := time.Now()
	d.cluster = newCluster(t, func(cfg *api.Config) {
		cfg.Now = func() time.Time { return start.Add(time.Duration(d.elapsed.Load())) }
	})
	d.do("POST", "/api/v1/namespaces", `{"metadata":{"name":"kube-system"}}`)
	d.must("POST", "/api/v1/namespaces/kube-system/configmaps", marshal(t, features.List(features.StandIns)), 201)
	for name, isCordoned := range map[string]bool{"n1": true, "n2": false} {
		d.must("POST", "/api/v1/nodes", fmt.Sprintf(`{"metadata":{"name":%q,"labels":{"name":%[1]q}},"spec":{"unschedulable":%t},
			"status":{"conditions":[{"type":"Ready","status":"True"}]}}`, name, isCordoned), 201)
	}
	const spec = `"spec":{"selector":{"matchLabels":{"app":"web"}},
		"template":{"metadata":{"labels":{"app":"web"}},"spec":{"containers":[{"name":"c","image":"i"}]}}}`
	var deployment appsv1.Deployment
	d.must("POST", "/apis/apps/v1/namespaces/default/deployments", `{"metadata":{"name":"web"},`+spec+`}`, 201).decode(t, &deployment)
	d.must("POST", "/apis/apps/v1/namespaces/default/replicasets",
		`{"metadata":{"name":"web",`+ownedBy("Deployment", string(deployment.UID))+`},`+spec+`}`, 201).decode(t, &d.set)
	d.original = d.addPod("old", "", `,"nodeName":"n1"`+podSpec)
	d.setCondition("old", corev1.PodCondition{Type: corev1.PodReady, Status: corev1.ConditionTrue})
	return d
}

func ownedBy(kind, uid string) string {
	return fmt.Sprintf(`"ownerReferences":[{"apiVersion":"apps/v1","kind":%q,"name":"web","uid":%q,"controller":true}]`, kind, uid)
}

func (d *drained) addPod(name, replaces, spec string) *corev1.Pod {
	d.t.Helper()
	return d.pod(d.must("POST", podsOfDefault, fmt.Sprintf(`{"metadata":{"name":%q,"labels":{"app":"web"},"annotations":{%q:%q},%s},
		"spec":{"containers":[{"name":"c","image":"i"}]%s}}`, name, podmove.ReplacesAnnotation, replaces, ownedBy("ReplicaSet", string(d.set.UID)), spec), 201))
}

func (d *drained) get(name string) *corev1.Pod {
	d.t.Helper()
	return d.pod(d.must("GET", podsOfDefault+"/"+name, "", 200))
}

func (d *drained) setCondition(name string, condition corev1.PodCondition) {
	d.t.Helper()
	pod := d.get(name)
	pod.Status.Phase = corev1.PodRunning
	pod.Status.Conditions = []corev1.PodCondition{condition}
	d.must("PUT", podsOfDefault+"/"+name+"/status", marshal(d.t, pod), 200)
}

func (d *drained) expectEviction(code int, warning string) {
	d.t.Helper()
	a := d.evict("old", "")
	got := a.header.Get("Warning")
	if a.code != code || !strings.Contains(got, warning) || warning == "" && got != "" {
		d.t.Fatalf("got %d %s with the warning %q, want %d with %q", a.code, a.body, got, code, warning)
	}
	if isDeleted := d.get("old").DeletionTimestamp != nil; isDeleted != (code == 201) {
		d.t.Fatalf("the pod is being deleted: %t", isDeleted)
	}
}

func TestADrainStartsAStandInFirst(t *testing.T) {
	d := newDrained(t, "")
	d.guard("b", web, 0, 1) // the stand-in keeps the app available, so the eviction costs nothing
	if a := d.evict("old", `"dryRun":["All"]`); a.code != 201 || podmove.IsMoving(d.get("old")) {
		t.Fatalf("a dry run got %d %s, or has started a move", a.code, a.body)
	}
	d.expectEviction(429, "")
	if cause := podmove.Of(d.get("old")).Cause; cause != podmove.Drain {
		t.Fatalf("the cause of the move is %q", cause)
	}
	d.addPod("new", string(d.original.UID), `,"nodeName":"n2"`)
	d.expectEviction(429, "")
	d.setCondition("new", corev1.PodCondition{Type: corev1.PodReady, Status: corev1.ConditionTrue})
	d.expectEviction(201, "")
}

func TestADrainGivesUpOnItsStandIn(t *testing.T) {
	for warning, arrange := range map[string]func(*drained){
		"has not become ready in time": func(d *drained) { d.elapsed.Store(int64(3 * time.Minute)) },
		"fits on no other node": func(d *drained) {
			d.addPod("new", string(d.original.UID), "")
			d.setCondition("new", corev1.PodCondition{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonUnschedulable})
			d.expectEviction(429, "") // it may only be waiting for an ephemeral volume
			d.elapsed.Store(int64(5 * time.Second))
		},
		"exceeded quota": func(d *drained) {
			move := podmove.Of(d.get("old"))
			move.Rejection = "exceeded quota"
			d.must("PUT", podsOfDefault+"/old", marshal(d.t, podmove.With(d.get("old"), move)), 200)
		},
	} {
		t.Run(warning, func(t *testing.T) {
			d := newDrained(t, "")
			d.expectEviction(429, "")
			arrange(d)
			d.expectEviction(201, warning)
		})
	}
}

func TestADrainWaitsOnlyForTheLastReadyPod(t *testing.T) {
	for node, code := range map[string]int{"n1": 429, "n2": 201} {
		d := newDrained(t, "")
		d.addPod("other", "", `,"nodeName":"`+node+`"`)
		d.setCondition("other", corev1.PodCondition{Type: corev1.PodReady, Status: corev1.ConditionTrue})
		d.expectEviction(code, "")
	}
}

func TestADrainWaitsOnlyIfAllServersKnowStandIns(t *testing.T) {
	d := newDrained(t, "")
	d.must("DELETE", "/api/v1/namespaces/kube-system/configmaps/"+features.Key.Name, "", 200)
	d.expectEviction(201, "")
}

// A dry run of kubectl drain does not cordon the node.
func TestTheEvictionOfAPinnedAppWarns(t *testing.T) {
	for _, isCordoned := range []bool{true, false} {
		d := newDrained(t, `,"nodeSelector":{"name":"n1"}`)
		var node corev1.Node
		d.must("GET", "/api/v1/nodes/n1", "", 200).decode(t, &node)
		node.Spec.Unschedulable = isCordoned
		d.must("PUT", "/api/v1/nodes/n1", marshal(t, node), 200)
		const warning = "its app is down while node n1 is drained"
		if got := d.evict("old", `"dryRun":["All"]`).header.Get("Warning"); !strings.Contains(got, warning) {
			t.Errorf("cordoned %t: a dry run warns %q", isCordoned, got)
		}
		d.expectEviction(201, warning)
	}
}

func TestABudgetHoldsIfTheStandInFails(t *testing.T) {
	d := newDrained(t, "")
	d.guard("b", web, 0, 1)
	d.expectEviction(429, "")
	d.elapsed.Store(int64(3 * time.Minute))
	a := d.evict("old", "")
	if body := string(a.body); a.code != 429 || !strings.Contains(body, "disruption budget") || !strings.Contains(body, "has not become ready in time") {
		t.Errorf("got %d %s", a.code, body)
	}
}
