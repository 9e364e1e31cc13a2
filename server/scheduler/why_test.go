package scheduler_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/scheduler"
)

func TestExplain(t *testing.T) {
	w := newWorld(t)
	w.node("a", tainted(corev1.TaintEffectNoSchedule), in("x"))
	w.node("b", in("y"))
	w.node("c", in("x"))
	w.pod("there", asks("3"), selects("x"))
	w.settle()
	w.pod("waits", asks("2500m"), selects("x"))
	w.settle()
	e := scheduler.Explain(w.Store.View(), ct.Get[*corev1.Pod](w.Cluster, "waits"))
	reasons := map[string][]string{}
	for _, n := range e.Nodes {
		for _, r := range n.Refusals {
			reasons[n.Node] = append(reasons[n.Node], r.Rule)
		}
	}
	if d := cmp.Diff(map[string][]string{"a": {"TaintToleration"}, "b": {"NodeAffinity"}, "c": {"NodeResourcesFit"}}, reasons); d != "" {
		t.Error(d)
	}
	help := []string{"The pod requests 2500m of cpu, but the node has 1 free: request less, or free up 1500m."}
	if e.Nearest != "c" || e.Status != "No node can run this pod." || cmp.Diff(help, e.Help) != "" {
		t.Errorf("%+v", e)
	}
	if e := scheduler.Explain(w.Store.View(), ct.Get[*corev1.Pod](w.Cluster, "there")); e.Status != "The pod is on node c." {
		t.Errorf("%+v", e)
	}
}

func TestExplainPromisesNoNodeBeforeTheVolume(t *testing.T) {
	c, loops := volumeCluster(t)
	c.Create(claimOf("shared", "local", corev1.ReadWriteMany), podUsing("p", "shared"))
	c.Settle(nil, loops...)
	e := scheduler.Explain(c.Store.View(), ct.Get[*corev1.Pod](c, "p"))
	if want := "The pod will be scheduled once its PVC shared has a volume. Apart from that, 1 of 2 nodes can run it."; e.Status != want {
		t.Errorf("got %q, want %q", e.Status, want)
	}
}
