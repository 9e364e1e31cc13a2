package scheduler_test

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/scheduler"
)

var web = &metav1.LabelSelector{MatchLabels: map[string]string{"app": "web"}}

func TestComparingTolerations(t *testing.T) {
	w := newWorld(t)
	w.node("a", func(n *corev1.Node) {
		n.Spec.Taints = []corev1.Taint{{Key: "tier", Value: "5", Effect: corev1.TaintEffectNoSchedule}}
	})
	tolerates := func(op corev1.TolerationOperator, value string) func(*corev1.Pod) {
		return func(p *corev1.Pod) {
			p.Spec.Tolerations = []corev1.Toleration{{Key: "tier", Operator: op, Value: value, Effect: corev1.TaintEffectNoSchedule}}
		}
	}
	w.pod("above", tolerates(corev1.TolerationOpGt, "4"))
	w.pod("below", tolerates(corev1.TolerationOpLt, "6"))
	w.pod("not-above", tolerates(corev1.TolerationOpGt, "5"))
	w.pod("not-below", tolerates(corev1.TolerationOpLt, "5"))
	w.want(map[string]string{"above": "a", "below": "a", "not-above": "", "not-below": ""})
}

func TestExtendedResourcesAndOverhead(t *testing.T) {
	w := newWorld(t)
	const gpu = "example.com/gpu"
	w.node("a", func(n *corev1.Node) { n.Status.Capacity[gpu] = resource.MustParse("1") })
	wants := func(p *corev1.Pod) {
		one := corev1.ResourceList{gpu: resource.MustParse("1")}
		p.Spec.Containers[0].Resources = corev1.ResourceRequirements{Requests: one, Limits: one}
	}
	w.pod("first", wants)
	w.settle()
	w.pod("second", wants)
	w.pod("heavy", asks("3"), func(p *corev1.Pod) {
		p.Spec.Overhead = corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("2")}
	})
	w.want(map[string]string{"first": "a", "second": "", "heavy": ""})
	w.says("second", "0/1 nodes are available: 1 Insufficient example.com/gpu.")
}

func TestSpreadPolicies(t *testing.T) {
	constrain := func(change func(*corev1.TopologySpreadConstraint)) func(*corev1.Pod) {
		return func(p *corev1.Pod) {
			c := corev1.TopologySpreadConstraint{MaxSkew: 1, TopologyKey: zone, WhenUnsatisfiable: corev1.DoNotSchedule, LabelSelector: web}
			change(&c)
			p.Spec.TopologySpreadConstraints = []corev1.TopologySpreadConstraint{c}
		}
	}
	three := int32(3)
	honor := corev1.NodeInclusionPolicyHonor
	for name, c := range map[string]struct {
		change func(*corev1.TopologySpreadConstraint)
		pods   int // how many of three find a place
	}{
		"the tainted zone stays empty":    {func(*corev1.TopologySpreadConstraint) {}, 2},
		"the tainted zone does not count": {func(c *corev1.TopologySpreadConstraint) { c.NodeTaintsPolicy = &honor }, 3},
		"with three domains none may have two": {func(c *corev1.TopologySpreadConstraint) {
			c.NodeTaintsPolicy = &honor
			c.MinDomains = &three
		}, 2},
		"it need not hold": {func(c *corev1.TopologySpreadConstraint) { c.WhenUnsatisfiable = corev1.ScheduleAnyway }, 3},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.node("a", in("x"))
			w.node("b", in("y"))
			w.node("c", in("z"), tainted(corev1.TaintEffectNoSchedule))
			for _, p := range []string{"1", "2", "3"} {
				w.pod(p, constrain(c.change))
			}
			w.settle()
			placed := 0
			for _, p := range ct.List[*corev1.Pod](w.Cluster) {
				if p.Spec.NodeName != "" {
					placed++
				}
			}
			if placed != c.pods {
				t.Errorf("%d pods are placed, want %d", placed, c.pods)
			}
		})
	}
}

func TestPreferredPodAffinity(t *testing.T) {
	w := newWorld(t)
	for _, n := range []string{"a", "b", "c"} {
		w.node(n)
	}
	w.pod("web", pinned("b"))
	w.settle()
	near := func(weight int32, away bool) func(*corev1.Pod) {
		return func(p *corev1.Pod) {
			p.Labels["app"] = "cache"
			term := []corev1.WeightedPodAffinityTerm{{Weight: weight, PodAffinityTerm: corev1.PodAffinityTerm{LabelSelector: web, TopologyKey: corev1.LabelHostname}}}
			p.Spec.Affinity = &corev1.Affinity{PodAffinity: &corev1.PodAffinity{PreferredDuringSchedulingIgnoredDuringExecution: term}}
			if away {
				p.Spec.Affinity = &corev1.Affinity{PodAntiAffinity: &corev1.PodAntiAffinity{PreferredDuringSchedulingIgnoredDuringExecution: term}}
			}
		}
	}
	w.pod("near", near(100, false))
	w.pod("far", near(100, true), func(p *corev1.Pod) {
		p.Spec.NodeSelector = nil
	})
	w.want(map[string]string{"near": "b"})
	if w.on("far") == "b" {
		t.Error("far is with web")
	}
}

func TestNamespaceSelector(t *testing.T) {
	w := newWorld(t)
	w.Create(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "other", Labels: map[string]string{"team": "a"}}})
	w.node("a")
	w.node("b")
	w.pod("there", pinned("b"), func(p *corev1.Pod) { p.Namespace = "other" })
	w.settle()
	w.pod("follows", func(p *corev1.Pod) {
		p.Spec.Affinity = &corev1.Affinity{PodAffinity: &corev1.PodAffinity{RequiredDuringSchedulingIgnoredDuringExecution: []corev1.PodAffinityTerm{{
			LabelSelector: web, TopologyKey: corev1.LabelHostname,
			NamespaceSelector: &metav1.LabelSelector{MatchLabels: map[string]string{"team": "b"}}}}}}
	})
	w.want(map[string]string{"follows": ""})
	ct.Edit(w.Cluster, "other", func(n *corev1.Namespace) { n.Labels["team"] = "b" })
	w.want(map[string]string{"follows": "b"})
}

func TestImageLocality(t *testing.T) {
	w := newWorld(t)
	w.node("a")
	w.node("b", func(n *corev1.Node) {
		n.Status.Images = []corev1.ContainerImage{{Names: []string{"big:latest"}, SizeBytes: 2000 << 20}}
	})
	w.pod("p", func(p *corev1.Pod) { p.Spec.Containers[0].Image = "big" })
	w.want(map[string]string{"p": "b"})
}

func TestProfiles(t *testing.T) {
	w := newWorld(t)
	w.node("a")
	w.node("b")
	for _, p := range []string{"1", "2", "3"} {
		w.pod(p, asks("1"), func(p *corev1.Pod) { p.Spec.SchedulerName = scheduler.Packing })
		w.settle()
	}
	w.want(map[string]string{"1": "a", "2": "a", "3": "a"})
}

func TestGatedIsSaid(t *testing.T) {
	w := newWorld(t)
	w.node("a")
	w.pod("gated", func(p *corev1.Pod) { p.Spec.SchedulingGates = []corev1.PodSchedulingGate{{Name: "wait"}} })
	w.settle()
	if c := w.why("gated"); c.Status != corev1.ConditionFalse || c.Reason != "SchedulingGated" {
		t.Errorf("condition %+v", c)
	}
}

// No selector means no pods, and an empty one all of them.
func TestNoSelectorIsNotAnEmptyOne(t *testing.T) {
	w := newWorld(t)
	w.node("a", in("x"))
	avoids := func(s *metav1.LabelSelector) func(*corev1.Pod) {
		return func(p *corev1.Pod) {
			away("")(p)
			p.Spec.Affinity.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution[0].LabelSelector = s
		}
	}
	w.pod("careless", avoids(nil))
	w.pod("alike", avoids(nil))
	w.want(map[string]string{"careless": "a", "alike": "a"})
	w.pod("lonely", avoids(&metav1.LabelSelector{}))
	w.want(map[string]string{"lonely": ""})
}

// What is remembered of nodes that have gone does not count for those that come in their place.
func TestNodesComeAndGo(t *testing.T) {
	w := newWorld(t)
	alone := func(p *corev1.Pod) {
		away("web")(p)
		p.Spec.Affinity.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution[0].TopologyKey = corev1.LabelHostname
	}
	w.node("stays")
	w.pod("first", alone)
	w.want(map[string]string{"first": "stays"})
	for i := range 4 {
		node := fmt.Sprint("n", i)
		pod := fmt.Sprint("p", i)
		w.pod(pod, alone)
		w.want(map[string]string{pod: ""})
		w.node(node)
		w.want(map[string]string{pod: node})
		if i%2 == 0 {
			w.Remove(ct.Get[*corev1.Pod](w.Cluster, pod))
		}
		w.Remove(ct.Get[*corev1.Node](w.Cluster, node))
		w.settle()
	}
}
