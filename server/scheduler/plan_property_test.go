package scheduler_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"pgregory.net/rapid"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/controllers"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/scheduler"
)

// However pods, nodes, labels, taints and budgets come and go: the same view gives the same plan; a placement breaks no
// rule of any pod, by a naive evaluation of them all, whatever the scheduler remembers of the past; and no eviction is
// without its budgets' leave.
func TestPlansAreRight(t *testing.T) {
	testkit.WithoutRace(t)
	rapid.Check(t, func(rt *rapid.T) {
		m := &model{world: newWorld(rt)}
		rt.Repeat(map[string]func(*rapid.T){
			"node": m.addNode, "change": m.changeNode, "pods": m.addPods, "end": m.endPod, "budget": m.addBudget, "": m.step,
		})
	})
}

type model struct {
	*world
	nodes, pods, budgets int
}

func (m *model) addNode(rt *rapid.T) {
	m.nodes++
	m.node(fmt.Sprint("n", m.nodes), in(rapid.SampledFrom([]string{"a", "b"}).Draw(rt, "zone")), func(n *corev1.Node) {
		n.Status.Capacity[corev1.ResourceCPU] = *resource.NewQuantity(rapid.Int64Range(1, 4).Draw(rt, "cpu"), resource.DecimalSI)
	})
}

func (m *model) changeNode(rt *rapid.T) {
	name := fmt.Sprint("n", rapid.IntRange(1, max(1, m.nodes)).Draw(rt, "node"))
	if _, there := ct.Find[*corev1.Node](m.Cluster, name); !there {
		return
	}
	ct.Edit(m.Cluster, name, func(n *corev1.Node) {
		n.Labels[zone] = rapid.SampledFrom([]string{"a", "b", "c"}).Draw(rt, "zone")
		n.Spec.Unschedulable = rapid.Bool().Draw(rt, "cordon")
		n.Spec.Taints = nil
		if rapid.Bool().Draw(rt, "taint") {
			tainted(corev1.TaintEffectNoSchedule)(n)
		}
	})
}

func (m *model) addPods(rt *rapid.T) {
	constraint := rapid.SampledFrom([]func(*corev1.Pod){func(*corev1.Pod) {}, spread, away("web"), selects("a"), together}).Draw(rt, "rule")
	prio := rapid.Int32Range(0, 2).Draw(rt, "priority")
	for range rapid.IntRange(1, 3).Draw(rt, "n") {
		m.pods++
		m.pod(fmt.Sprint("p", m.pods), asks(rapid.SampledFrom([]string{"500m", "1", "2"}).Draw(rt, "cpu")), constraint, important(prio),
			app(rapid.SampledFrom([]string{"web", "db"}).Draw(rt, "app")))
	}
}

func together(p *corev1.Pod) {
	p.Spec.Affinity = &corev1.Affinity{PodAffinity: &corev1.PodAffinity{RequiredDuringSchedulingIgnoredDuringExecution: []corev1.PodAffinityTerm{
		{LabelSelector: web, TopologyKey: zone}}}}
}

func (m *model) endPod(rt *rapid.T) {
	if p, there := ct.Find[*corev1.Pod](m.Cluster, fmt.Sprint("p", rapid.IntRange(1, max(1, m.pods)).Draw(rt, "pod"))); there {
		m.Remove(p)
	}
}

func (m *model) addBudget(rt *rapid.T) {
	m.budgets++
	if m.budgets == 1 {
		m.budget("db", rapid.Int32Range(0, 2).Draw(rt, "allowed"))
	}
}

// step lets the scheduler make a few plans, and judges each by what was there before.
func (m *model) step(rt *rapid.T) {
	for range 3 {
		m.startPods()
		before := m.Store.View()
		m.alike(rt, before)
		m.judge(rt, before, m.loop.Step())
		if next := m.loop.Next(); !next.IsZero() && next.Before(m.Now.Add(longestBackoff)) {
			m.Now = next
		}
	}
}

// longestBackoff is longer than any back-off, and shorter than the wait of a pod that nothing could help.
const longestBackoff = 11 * time.Second

// alike compares two new schedulers, which must agree whatever order their maps have.
func (m *model) alike(rt *rapid.T, v fsm.View) {
	var plans [2][]string
	for i := range plans {
		plans[i] = describe(m.Cluster.Loop(scheduler.New()).Plan(v, fsm.Key{}, m.Now))
	}
	if !slices.Equal(plans[0], plans[1]) {
		rt.Fatalf("the same view gives %v and %v", plans[0], plans[1])
	}
}

func describe(p controllers.Plan) (all []string) {
	for _, ch := range p.Changes {
		line := fmt.Sprint(ch.Verb, ch.Object.GetName(), ch.Event.Message)
		if pod, is := ch.Object.(*corev1.Pod); is {
			line += " " + pod.Spec.NodeName + " " + pod.Status.NominatedNodeName
		}
		all = append(all, line)
	}
	return all
}

// judge follows the changes one by one with rules of its own.
func (m *model) judge(rt *rapid.T, before fsm.View, changes []controllers.Change) {
	var placed []*corev1.Pod
	for o := range before.List("pods", "") {
		if p := o.Value.(*corev1.Pod); p.Spec.NodeName != "" {
			placed = append(placed, p)
		}
	}
	nodes := map[string]*corev1.Node{}
	for o := range before.List("nodes", "") {
		nodes[o.Name] = o.Value.(*corev1.Node)
	}
	for _, ch := range changes {
		pod, is := ch.Object.(*corev1.Pod)
		switch {
		case is && ch.Verb == controllers.Bind:
			if why := breaks(pod, nodes, placed); why != "" {
				rt.Fatalf("%s on %s: %s", pod.Name, pod.Spec.NodeName, why)
			}
			placed = append(placed, pod)
		case is && ch.Verb == controllers.Delete:
			m.judgeEviction(rt, before, pod)
		}
	}
	for o := range m.Store.View().List("poddisruptionbudgets.policy", "") {
		if b := o.Value.(*policyv1.PodDisruptionBudget); b.Status.DisruptionsAllowed < 0 {
			rt.Fatalf("budget %s is overdrawn", b.Name)
		}
	}
}

func (m *model) judgeEviction(rt *rapid.T, before fsm.View, pod *corev1.Pod) {
	for o := range before.List("poddisruptionbudgets.policy", "") {
		b := o.Value.(*policyv1.PodDisruptionBudget)
		if _, paid := b.Status.DisruptedPods[pod.Name]; pod.Labels["app"] == b.Name && !paid {
			rt.Fatalf("%s is evicted against budget %s", pod.Name, b.Name)
		}
	}
}

// breaks names a rule that the pod's placement breaks, its own or that of a pod there.
func breaks(pod *corev1.Pod, nodes map[string]*corev1.Node, placed []*corev1.Pod) string {
	n := nodes[pod.Spec.NodeName]
	zoneOf := func(p *corev1.Pod) string {
		if nodes[p.Spec.NodeName] == nil {
			return ""
		}
		return nodes[p.Spec.NodeName].Labels[zone]
	}
	used := pod.Spec.Containers[0].Resources.Requests.Cpu().MilliValue()
	mates := 0
	near := 0
	perZone := map[string]int{}
	for _, n := range nodes {
		perZone[n.Labels[zone]] += 0
	}
	for _, p := range placed {
		if p.Spec.NodeName == n.Name {
			used += p.Spec.Containers[0].Resources.Requests.Cpu().MilliValue()
		}
		if p.Labels["app"] != "web" {
			if isAway(p) && pod.Labels["app"] == "web" && zoneOf(p) == zoneOf(pod) {
				return p.Name + " keeps it away"
			}
			continue
		}
		mates++
		if zoneOf(p) == zoneOf(pod) {
			near++
		}
		if p.DeletionTimestamp == nil {
			perZone[zoneOf(p)]++
		}
		if isAway(p) && pod.Labels["app"] == "web" && zoneOf(p) == zoneOf(pod) {
			return p.Name + " keeps it away"
		}
	}
	self := 0
	if pod.Labels["app"] == "web" {
		self = 1
	}
	lowest := perZone[zoneOf(pod)]
	for _, count := range perZone {
		lowest = min(lowest, count)
	}
	switch {
	case used > n.Status.Allocatable.Cpu().MilliValue():
		return "no room"
	case n.Spec.Unschedulable, len(n.Spec.Taints) > 0:
		return "cordoned or tainted"
	case pod.Spec.NodeSelector[zone] != "" && pod.Spec.NodeSelector[zone] != zoneOf(pod):
		return "not selected"
	case isAway(pod) && near > 0:
		return "not alone"
	case isTogether(pod) && near == 0 && (mates > 0 || self == 0):
		return "not together"
	case len(pod.Spec.TopologySpreadConstraints) > 0 && perZone[zoneOf(pod)]+self-lowest > 1:
		return "not spread"
	}
	return ""
}

func isAway(p *corev1.Pod) bool {
	return p.Spec.Affinity != nil && p.Spec.Affinity.PodAntiAffinity != nil
}
func isTogether(p *corev1.Pod) bool {
	return p.Spec.Affinity != nil && p.Spec.Affinity.PodAffinity != nil
}
