package scheduler

import (
	corev1 "k8s.io/api/core/v1"
)

// node is a Node with its pods, and their host ports and extended resources.
type node struct {
	obj    *corev1.Node
	slot   int // its index in all slices that hold data by node
	pods   map[podKey]*placed
	more   map[corev1.ResourceName]int64 // the free amounts of the non-basic resources; may be negative
	ports  map[hostPort]int              // how many pods have each
	claims claimUsers
}

// room holds the fields that are read for every pod and every node. All rooms are in one slice, so scanning thousands of them
// is cheap.
type room struct {
	free  [basics]int64 // may be below zero: a node can shrink, and pods can be placed by others
	pods  int32         // how many more pods
	marks marks
	// used and share are for scores. used is the weighed CPU and memory of the pods, and share is 1 divided by the allocatable
	// amount.
	used  [2]int64
	share [2]float64
}

// marks tell which filters and scores need to examine a node.
type marks uint8

const (
	cordoned    marks = 1 << iota // unschedulable, or being deleted
	tainted                       // with NoSchedule or NoExecute
	softTainted                   // with PreferNoSchedule
)

type hostPort struct {
	ip       string
	protocol corev1.Protocol
	port     int32
}

func marksOf(n *corev1.Node) marks {
	var m marks
	if n.Spec.Unschedulable || n.DeletionTimestamp != nil {
		m |= cordoned
	}
	for i := range n.Spec.Taints {
		if n.Spec.Taints[i].Effect == corev1.TaintEffectPreferNoSchedule {
			m |= softTainted
		} else {
			m |= tainted
		}
	}
	return m
}

// empty returns the room of a node without pods, and its allocatable amounts of the non-basic resources.
func empty(n *corev1.Node) (room, map[corev1.ResourceName]int64) {
	all := amountsOf(n.Status.Allocatable)
	r := room{free: all.basic, pods: int32(min(n.Status.Allocatable.Pods().Value(), 1<<30)), marks: marksOf(n)}
	for i := range r.share {
		if all.basic[i] > 0 {
			r.share[i] = 1 / float64(all.basic[i])
		}
	}
	return r, all.more
}

// take subtracts a pod's requests from the room, or gives them back if n is -1.
func (r *room) take(need *amounts, n int64) {
	for i := range need.basic {
		r.free[i] -= n * need.basic[i]
	}
	for i, w := range need.weighed() {
		r.used[i] += n * w
	}
	r.pods -= int32(n)
}

// take reserves a pod's host ports and non-basic resources, or releases them if by is -1.
func (n *node) take(p *placed, by int64) {
	for name, amount := range p.need.more {
		if n.more == nil {
			n.more = map[corev1.ResourceName]int64{}
		}
		n.more[name] -= by * amount
	}
	for _, port := range p.ports {
		if n.ports == nil {
			n.ports = map[hostPort]int{}
		}
		n.ports[port] += int(by)
		if n.ports[port] == 0 {
			delete(n.ports, port)
		}
	}
}
