package scheduler_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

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
	help := []string{"The pod requests 2.5 CPUs, but the node has 1 CPU free: request less, or free up 1.5 CPUs."}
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

func TestExplainARequestThatExceedsANode(t *testing.T) {
	sized := func(cpu, memory string) func(*corev1.Node) {
		return func(n *corev1.Node) {
			n.Status.Capacity[corev1.ResourceCPU] = resource.MustParse(cpu)
			n.Status.Capacity[corev1.ResourceMemory] = resource.MustParse(memory)
		}
	}
	asksMemory := func(p *corev1.Pod) {
		p.Spec.Containers[0].Resources.Requests = corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("8Gi")}
	}
	w := newWorld(t)
	w.node("a", sized("2", "1Gi"), in("x"))
	w.node("b", sized("8", "4194400Ki"), in("y"))
	w.pod("there", asks("7"))
	w.settle()
	w.pod("cpu", asks("64"))
	w.pod("memory", asksMemory)
	w.pod("fits-b", asks("4"))
	w.pod("selects-a", asks("4"), selects("x"))
	w.settle()
	for pod, want := range map[string]string{
		"cpu":       "The pod requests 64 CPUs, but no node has more than 8 CPUs allocatable: request less, or add a larger node.",
		"memory":    "The pod requests 8Gi of memory, but no node has more than 4Gi allocatable: request less, or add a larger node.",
		"fits-b":    "The pod requests 4 CPUs, but the node has 1 CPU free: request less, or free up 3 CPUs.",
		"selects-a": "The pod requests 4 CPUs, but the node has only 2 CPUs allocatable: request less, or run the pod on a larger node.",
	} {
		e := scheduler.Explain(w.Store.View(), ct.Get[*corev1.Pod](w.Cluster, pod))
		if d := cmp.Diff([]string{want}, e.Help); d != "" {
			t.Errorf("%s: %s", pod, d)
		}
	}
}
