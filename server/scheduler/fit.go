package scheduler

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/nodeselector"
)

// checkCordon refuses nodes that are cordoned or being deleted. A toleration overrides only the cordon.
func checkCordon(cache *clusterCache, pod *corev1.Pod) check {
	ignored := &corev1.Taint{Key: corev1.TaintNodeUnschedulable, Effect: corev1.TaintEffectNoSchedule}
	if !cache.any(cordoned) {
		return check{}
	}
	tolerates := nodeselector.Tolerated(pod, ignored)
	return check{
		admits: func(slot int) bool {
			return cache.rooms[slot].marks&cordoned == 0 || (tolerates && cache.slots[slot].obj.DeletionTimestamp == nil)
		},
		why: always("node(s) were unschedulable"),
	}
}

func checkTaints(cache *clusterCache, pod *corev1.Pod) check {
	if !cache.any(tainted) {
		return check{}
	}
	return check{
		admits: func(slot int) bool {
			return cache.rooms[slot].marks&tainted == 0 || nodeselector.Untolerated(cache.slots[slot].obj, pod) == nil
		},
		why: always("node(s) had untolerated taint(s)"),
	}
}

func checkSelectors(cache *clusterCache, pod *corev1.Pod) check {
	s := cache.topologies.required(pod)
	if s == nil {
		return check{}
	}
	return check{
		admits: func(slot int) bool { return s.has[slot] },
		why:    always("node(s) didn't match Pod's node affinity/selector"),
	}
}

func checkPorts(cache *clusterCache, pod *corev1.Pod) check {
	ports := hostPorts(pod)
	if len(ports) == 0 {
		return check{}
	}
	return check{
		admits: func(slot int) bool {
			taken := cache.slots[slot].ports
			return len(taken) == 0 || !slices.ContainsFunc(ports, func(p hostPort) bool { return collides(taken, p) })
		},
		why: always("node(s) didn't have free ports for the requested pod ports"),
	}
}

// collides reports whether one of the taken ports is the port; the empty address and 0.0.0.0 mean all of them.
func collides(taken map[hostPort]int, p hostPort) bool {
	wild := func(ip string) bool { return ip == "" || ip == "0.0.0.0" }
	for have := range taken {
		if have.port == p.port && have.protocol == p.protocol && (wild(have.ip) || wild(p.ip) || have.ip == p.ip) {
			return true
		}
	}
	return false
}

func hostPorts(pod *corev1.Pod) []hostPort {
	var ports []hostPort
	for c := range podrules.ContainersAndSidecars(&pod.Spec) {
		for _, p := range c.Ports {
			if p.HostPort != 0 {
				protocol := p.Protocol
				if protocol == "" {
					protocol = corev1.ProtocolTCP
				}
				ports = append(ports, hostPort{p.HostIP, protocol, p.HostPort})
			}
		}
	}
	return ports
}

// checkFit admits nodes with enough free resources. It ignores resources that the pod does not request.
func checkFit(cache *clusterCache, pod *corev1.Pod) check {
	need := requests(pod)
	return check{
		admits: func(slot int) bool {
			return cache.rooms[slot].fits(&need) && (need.more == nil || cache.fitsMore(slot, cache.slots[slot].more, &need))
		},
		hopeless: func(slot int) bool {
			whole, all := empty(cache.slots[slot].obj)
			return !whole.fits(&need) || !cache.fitsMore(slot, all, &need)
		},
		why: func(slot int) []string { return insufficient(cache, slot, &need) },
	}
}

func (r *room) fits(need *amounts) bool {
	return r.pods > 0 && (need.basic[cpu] <= 0 || need.basic[cpu] <= r.free[cpu]) &&
		(need.basic[memory] <= 0 || need.basic[memory] <= r.free[memory]) &&
		(need.basic[storage] <= 0 || need.basic[storage] <= r.free[storage])
}

// fitsMore reports whether free has enough of the non-basic resources. The filter DynamicResources checks the extended
// resources that a DeviceClass provides.
func (cache *clusterCache) fitsMore(slot int, free map[corev1.ResourceName]int64, need *amounts) bool {
	for name, amount := range need.more {
		if amount > 0 && amount > free[name] && !cache.devices.Provides(name, cache.slots[slot].obj) {
			return false
		}
	}
	return true
}

func insufficient(cache *clusterCache, slot int, need *amounts) []string {
	var short []string
	r := &cache.rooms[slot]
	if r.pods <= 0 {
		short = append(short, problem.TextTooManyPods)
	}
	for i, n := range need.basic {
		if n > 0 && n > r.free[i] {
			short = append(short, problem.TextInsufficient+string(basicNames[i]))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(need.more)) {
		if n := need.more[name]; n > 0 && n > cache.slots[slot].more[name] && !cache.devices.Provides(name, cache.slots[slot].obj) {
			short = append(short, problem.TextInsufficient+string(name))
		}
	}
	return short
}
