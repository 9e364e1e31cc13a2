package overview

import (
	"fmt"
	"maps"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/noderules"
	"github.com/holt-project/holt/internal/linux/slowness"
	"github.com/holt-project/holt/internal/podrules"
)

const (
	// A node is short of a resource if pods request fullPercent of it.
	fullPercent = 90
	maxVersions = 5
	// otherVersion counts the nodes that tell no version, and the versions beyond maxVersions.
	otherVersion = "other"
)

var (
	resources = [...]corev1.ResourceName{corev1.ResourceCPU, corev1.ResourceMemory, corev1.ResourcePods}
	pressures = map[corev1.NodeConditionType]string{corev1.NodeMemoryPressure: "short of memory", corev1.NodeDiskPressure: "short of disk space",
		corev1.NodePIDPressure: "short of process IDs", corev1.NodeNetworkUnavailable: "no network for pods"}
)

// amounts has a number for each of resources.
type amounts [len(resources)]float64

func (a *amounts) add(list corev1.ResourceList) {
	for i, name := range resources {
		q := list[name]
		a[i] += q.AsApproximateFloat64()
	}
}

func percent(part, whole float64) int {
	if whole <= 0 {
		return 0
	}
	return int(100*part/whole + 0.5)
}

func checkNodes(r *Report, in Input) {
	r.Requested, r.NodeVersions = map[string]int{}, map[string]int{}
	var allRequested, allAllocatable amounts
	for n := range list[*corev1.Node](in.View, "nodes") {
		version := oneLine(strings.TrimPrefix(n.Status.NodeInfo.ContainerRuntimeVersion, "holt://"), 80)
		if version == "" || r.NodeVersions[version] == 0 && len(r.NodeVersions) >= maxVersions {
			version = otherVersion
		}
		r.NodeVersions[version]++

		object := "node/" + n.Name
		ready, short := nodeConditions(n)
		if r.Nodes.add(ready.Status == corev1.ConditionTrue); ready.Status != corev1.ConditionTrue {
			r.add(Error, "", object, joined("not ready", ready.Message), onMachine(n.Name, "'holt@*'"))
			continue
		}
		severity := Warning
		if len(short) > 0 {
			severity = Error
		}
		var allocatable amounts
		allocatable.add(n.Status.Allocatable)
		allAllocatable.add(n.Status.Allocatable)
		for i, requested := range requestedOn(in.View, n.Name) {
			allRequested[i] += requested
			if p := percent(requested, allocatable[i]); p >= fullPercent {
				short = append(short, fmt.Sprintf("%d%% of its %s requested", p, resources[i]))
			}
		}
		if len(short) > 0 {
			r.add(severity, "", object, strings.Join(short, ", "), "kubectl describe "+object)
		}
		for _, c := range n.Status.Conditions {
			if c.Type == slowness.NodeCondition && c.Status == corev1.ConditionTrue {
				r.add(Warning, "", object, c.Message, "holt check   # on "+n.Name)
			}
			if c.Type == noderules.Condition && c.Status == corev1.ConditionTrue {
				r.add(Error, "", object, "cannot apply its network rules: "+c.Message, "kubectl describe "+object)
			}
		}
		if n.Spec.Unschedulable {
			r.add(Warning, "", object, "is cordoned, and takes no new pods", "kubectl uncordon "+n.Name)
		}
	}
	for i, name := range resources {
		r.Requested[string(name)] = percent(allRequested[i], allAllocatable[i])
	}
	ofServers, others := serverVersions(in.Servers), maps.Clone(r.NodeVersions)
	maps.DeleteFunc(others, func(version string, _ int) bool { return version == otherVersion || ofServers[version] > 0 })
	if len(ofServers) == 1 && len(others) > 0 {
		r.add(Warning, "", "cluster", "some nodes run another version than the servers: "+tally(others), upgradeCommand)
	}
	if r.Nodes.Total == 0 {
		r.add(Warning, "", "cluster", "has no node, so no pod can run", "holt agent --help")
	}
}

func nodeConditions(n *corev1.Node) (ready corev1.NodeCondition, short []string) {
	for _, c := range n.Status.Conditions {
		if c.Type == corev1.NodeReady {
			ready = c
		} else if c.Status == corev1.ConditionTrue && pressures[c.Type] != "" {
			short = append(short, pressures[c.Type])
		}
	}
	return ready, short
}

func requestedOn(v fsm.View, node string) (sum amounts) {
	for o := range v.ByIndex("pods", "node", node) {
		if pod := o.Value.(*corev1.Pod); !podrules.HasEnded(pod) {
			sum.add(podrules.HeldRequests(pod))
			sum[len(sum)-1]++ // the pod itself
		}
	}
	return sum
}
