package scheduler

import (
	"math"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/server/objects/volumeutil"
)

// volumeCandidates holds the volumes that a claim may get, indexed by the node label that they require. Most volumes fit
// one node only, so the index spares a scan of all volumes for each node.
type volumeCandidates struct {
	reserved *corev1.PersistentVolume   // the claim gets this one or none
	free     []*corev1.PersistentVolume // the closest fit first
	by       map[demand][]int           // indexes in free, ascending
}

// demand is a label that a node must have. The zero value stands for no requirement, or one that a single label cannot express.
type demand struct{ key, value string }

func newVolumeCandidates(c *corev1.PersistentVolumeClaim, volumes []*corev1.PersistentVolume) volumeCandidates {
	s := volumeCandidates{by: map[demand][]int{}}
	s.reserved, s.free = volumeutil.Candidates(c, slices.Values(volumes))
	slices.SortStableFunc(s.free, volumeutil.Compare)
	for i, pv := range s.free {
		d := demandOf(pv)
		s.by[d] = append(s.by[d], i)
	}
	return s
}

func demandOf(pv *corev1.PersistentVolume) demand {
	if a := pv.Spec.NodeAffinity; a != nil && a.Required != nil && len(a.Required.NodeSelectorTerms) == 1 {
		for _, r := range a.Required.NodeSelectorTerms[0].MatchExpressions {
			if r.Operator == corev1.NodeSelectorOpIn && len(r.Values) == 1 {
				return demand{r.Key, r.Values[0]}
			}
		}
	}
	return demand{}
}

// best returns the volume that the claim gets on the node, or nil. It skips the volumes in taken.
func (s *volumeCandidates) best(node *corev1.Node, taken []*corev1.PersistentVolume) *corev1.PersistentVolume {
	if s.reserved != nil {
		if volumeutil.Reachable(s.reserved, node) {
			return s.reserved
		}
		return nil
	}
	first := s.first(demand{}, node, taken, math.MaxInt)
	for key, value := range node.Labels {
		first = s.first(demand{key, value}, node, taken, first)
	}
	if first == math.MaxInt {
		return nil
	}
	return s.free[first]
}

// first returns the index of the first volume with the demand that the node can use, or bound if there is none below bound.
func (s *volumeCandidates) first(d demand, node *corev1.Node, taken []*corev1.PersistentVolume, bound int) int {
	for _, i := range s.by[d] {
		if i >= bound {
			break
		}
		if pv := s.free[i]; !slices.Contains(taken, pv) && volumeutil.Reachable(pv, node) {
			return i
		}
	}
	return bound
}
