package diagnosis

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/network/noderules"
	"github.com/holt-project/holt/internal/contract/network/podranges"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/linux/slowness"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/server/kinds"
)

// A node is short of a resource if pods request fullPercent of it.
const fullPercent = 90

var (
	// Resources are the resources that Amounts counts.
	Resources = [...]corev1.ResourceName{corev1.ResourceCPU, corev1.ResourceMemory, corev1.ResourcePods}
	pressures = map[corev1.NodeConditionType]struct{ cause, next string }{
		corev1.NodeMemoryPressure:     {"low on memory", "give its pods memory limits, or move pods to other nodes"},
		corev1.NodeDiskPressure:       {"low on disk space", "free up space on the machine: remove unused images, or move volumes with holt volume move"},
		corev1.NodePIDPressure:        {"low on process IDs", "stop the pod or program that is starting too many processes"},
		corev1.NodeNetworkUnavailable: {"no network for pods", "check the agent's logs"},
	}
)

// Amounts has a number for each of Resources.
type Amounts [len(Resources)]float64

func (a *Amounts) add(list corev1.ResourceList) {
	for i, name := range Resources {
		q := list[name]
		a[i] += q.AsApproximateFloat64()
	}
}

// Load is what pods request of nodes.
type Load struct{ requested, allocatable Amounts }

// Add counts a node.
func (l *Load) Add(v fsm.View, n *corev1.Node) {
	l.allocatable.add(n.Status.Allocatable)
	for o := range v.ByIndex(pods, kinds.ByNode, n.Name) {
		if pod := o.Value.(*corev1.Pod); !podrules.HasEnded(pod) {
			l.requested.add(podrules.ReadHeldRequests(pod))
			l.requested[len(Resources)-1]++ // the pod itself
		}
	}
}

// Of returns the requested and the allocatable amount of one of Resources.
func (l *Load) Of(name corev1.ResourceName) (requested, allocatable float64) {
	i := slices.Index(Resources[:], name)
	return l.requested[i], l.allocatable[i]
}

// Percent returns how much of Resources[i] is requested, in percent.
func (l *Load) Percent(i int) int {
	if l.allocatable[i] <= 0 {
		return 0
	}
	return int(100*l.requested[i]/l.allocatable[i] + 0.5)
}

func (v visit) node(n *corev1.Node) {
	v.checked("the node's conditions", "the ports for Ingresses and Gateways")
	v.unchecked("the machine itself: run holt check on it")
	if len(v.PodRanges) > 0 && n.Spec.PodCIDR == "" {
		v.state("has no pod subnet")
		v.fail("has no pod subnet", "see its CIDRNotAvailable Event; if all subnets are in use, "+podranges.Advice, v.kubectl("describe"))
		return
	}
	if !podrules.NodeReady(n) {
		v.state("is not ready")
		v.unreadyNode(n)
		v.rateErrors(holtapi.LevelDown)
		v.diskReport(n)
		return
	}
	v.state("is ready")
	for _, c := range n.Status.Conditions {
		switch pressure, short := pressures[c.Type]; {
		case c.Status != corev1.ConditionTrue:
		case short:
			v.fail(pressure.cause, pressure.next, v.kubectl("describe"))
		case c.Type == slowness.NodeCondition:
			v.advise(c.Message, "look for the cause on the machine", "holt check   # on "+n.Name)
		case c.Type == noderules.Condition:
			v.fail("cannot apply its network rules: "+c.Message, nextRetry, v.kubectl("describe"))
		default:
			v.networkCondition(n, c)
		}
	}
	v.diskReport(n)
	v.fullNode(n)
	if n.Spec.Unschedulable {
		v.advise("is cordoned, so it accepts no new pods", "uncordon it when you have finished your work on it", "kubectl uncordon "+n.Name)
	}
	blocked := feed.ReportOf(n).Blocked
	for _, port := range slices.Sorted(maps.Keys(blocked)) {
		reason := v.hideRival(blocked[port], problem.RivalIn(blocked[port]))
		v.warn(fmt.Sprintf("Ingresses and Gateways cannot use port %d: %s", port, reason),
			"free the port, or stop serving Ingresses and Gateways from this node", "ss -ltnp   # on "+n.Name)
	}
	for _, taint := range n.Spec.Taints {
		v.note("it has the taint %s", taint.ToString())
	}
}

func (v visit) fullNode(n *corev1.Node) {
	if !v.may(pods, "", "") {
		return
	}
	v.checked("the requests of its pods")
	var load Load
	load.Add(v.View, n)
	var short []string
	for i, name := range Resources {
		if p := load.Percent(i); p >= fullPercent {
			short = append(short, fmt.Sprintf("%d%% of its %s requested", p, name))
		}
	}
	if len(short) > 0 {
		v.advise(strings.Join(short, ", "), "lower the requests of its pods, or add a node", v.kubectl("describe"))
	}
}

func (v visit) unreadyNode(n *corev1.Node) {
	message := ""
	next := "start the machine and its agent, and check the agent's logs"
	for _, c := range n.Status.Conditions {
		if c.Type == corev1.NodeReady {
			message = c.Message
		} else if c.Type == nodenet.GossipUnavailable && c.Status == corev1.ConditionTrue {
			next = c.Message
		}
	}
	v.fail(holtapi.Joined("not ready", message), next, "journalctl -u 'holt@*'   # on "+n.Name)
}
