package scheduler

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/podrules"
)

// event is a set of changes in the cluster. A parked pod is tried again only after a change that could help it.
type event uint

const (
	nodeAdded event = 1 << iota
	nodeGone
	nodeRoom   // a node's allocatable resources changed
	nodeLabels // and so the domains that it is in
	nodeTaints // and whether it takes pods at all
	podAdded   // a pod was placed
	podGone    // a pod released some or all of its resources
	podChanged // the labels of a placed pod, or that it is about to go
	namespaceChanged
	budgetChanged
	storageChanged
	copiesChanged  // a record of disk images, a volume snapshot, a namespace's share, or the offer or the readiness of a node
	limitsChanged  // the drivers of a node, or its attached volumes
	devicesChanged // devices were published, deallocated or untainted
	searchResumed  // a search for devices may go on
)

// nodeChanges are the events between two states of a node.
func nodeChanges(old, obj *corev1.Node) event {
	var what event
	if !maps.Equal(old.Labels, obj.Labels) {
		what |= nodeLabels
	}
	if !equality.Semantic.DeepEqual(old.Status.Allocatable, obj.Status.Allocatable) {
		what |= nodeRoom
	}
	if old.Annotations[copies.OfferAnnotation] != obj.Annotations[copies.OfferAnnotation] ||
		podrules.NodeReady(old) != podrules.NodeReady(obj) || fence.Lost(old) != fence.Lost(obj) {
		what |= copiesChanged
	}
	if old.Spec.Unschedulable != obj.Spec.Unschedulable || !slices.EqualFunc(old.Spec.Taints, obj.Spec.Taints, sameTaint) ||
		(old.DeletionTimestamp == nil) != (obj.DeletionTimestamp == nil) {
		what |= nodeTaints
	}
	return what
}

func sameTaint(a, b corev1.Taint) bool { return a.MatchTaint(&b) && a.Value == b.Value }
