package podmove

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/objects/owners"
)

// Slot holds the active pods that count as one replica, oldest first. Outside a move, it has a single pod.
type Slot []*corev1.Pod

// SlotID identifies the pod's slot.
func SlotID(pod *corev1.Pod) types.UID {
	return cmp.Or(types.UID(annotation(pod, ReplacesAnnotation)), pod.UID)
}

// Slots groups the active ones among the pods.
func Slots(pods []*corev1.Pod) []Slot {
	slots := make([]Slot, 0, len(pods))
	positions := map[types.UID]int{}
	shared := sharedSlots(pods)
	for i, pod := range pods {
		if !podutil.Active(pod) {
			continue
		}
		id := SlotID(pod)
		at, exists := positions[id]
		if !exists {
			if shared.Has(id) {
				positions[id] = len(slots)
			}
			slots = append(slots, pods[i:i+1:i+1])
			continue
		}
		slots[at] = append(slots[at], pod) // this copies the slot, because it has no spare capacity
		slices.SortStableFunc(slots[at], olderFirst)
	}
	return slots
}

// sharedSlots returns the slots that may have several pods. Even in a large workload, there are usually none.
func sharedSlots(pods []*corev1.Pod) sets.Set[types.UID] {
	shared := sets.New[types.UID]()
	for _, pod := range pods {
		if id := SlotID(pod); id != pod.UID {
			shared.Insert(id)
		}
	}
	return shared
}

// olderFirst looks at the IDs first, because creation times have only whole seconds.
func olderFirst(a, b *corev1.Pod) int {
	switch SlotID(a) {
	case a.UID:
		return -1
	case b.UID:
		return 1
	}
	return a.CreationTimestamp.Compare(b.CreationTimestamp.Time)
}

// Replicas returns the pods that count as a workload's replicas, one for each slot.
func Replicas(pods []*corev1.Pod) []*corev1.Pod { return ReplicasOfSlots(Slots(pods)) }

// ReplicasOfSlots returns the pod that represents each slot, in the same order.
func ReplicasOfSlots(slots []Slot) []*corev1.Pod {
	replicas := make([]*corev1.Pod, len(slots))
	for i, slot := range slots {
		replicas[i] = slot.Replica()
	}
	return replicas
}

// Replica returns the pod that represents the slot: the one that has been ready for the longest time, or else the newest.
func (s Slot) Replica() *corev1.Pod {
	best := s[len(s)-1]
	for _, pod := range s[:len(s)-1] {
		since, isReady := podutil.AvailableAt(pod, 0)
		bestSince, bestIsReady := podutil.AvailableAt(best, 0)
		if isReady && (!bestIsReady || !since.After(bestSince)) {
			best = pod
		}
	}
	return best
}

// Staying returns the pod that will fill the slot once its moves have ended, or nil if the slot needs a stand-in. After a
// canceled move, the older pod stays, unless only the newer one is ready.
func (s Slot) Staying() (staying *corev1.Pod) {
	for _, pod := range s {
		if IsMoving(pod) {
			continue
		}
		if staying == nil || podutil.Ready(pod) && !podutil.Ready(staying) {
			staying = pod
		}
	}
	return staying
}

// StandInOf returns the stand-in of a moving pod, or nil. It takes time in proportion to the pods of the ReplicaSet.
func StandInOf(v fsm.View, original *corev1.Pod) *corev1.Pod {
	if !IsMoving(original) {
		return nil
	}
	rs := owners.ReplicaSetOf(v, original)
	if rs == nil {
		return nil
	}
	var slot Slot
	for _, pod := range owners.Pods(v, rs) {
		if SlotID(pod) == SlotID(original) && podutil.Active(pod) {
			slot = append(slot, pod)
		}
	}
	return slot.Staying()
}
