package scheduler

import (
	"fmt"
	"math"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/selectednode"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const (
	reasonNoCopy    = "node(s) had no Current copy of the volume"
	reasonMoving    = "node(s) had a copy of the volume that is being moved"
	reasonRestored  = "node(s) had a copy of the volume that has not connected to its peer since the restore"
	reasonOtherNode = "node(s) didn't match the node of the volume's other pods"

	// cannotPrefix begins each reason why a node cannot create a disk image. The advice of holt why quotes the rest.
	// The results of Order.Refusal begin with "cannot" for this purpose.
	cannotPrefix = "node(s) cannot "
)

// addRecord notes the record of a bound claim, if its volume is a disk image.
func (s *volumes) addRecord(c *corev1.PersistentVolumeClaim, pv *corev1.PersistentVolume) {
	if !volumeutil.IsDiskImage(pv) {
		return
	}
	if s.records == nil {
		s.records = map[claimKey]*copies.Spec{}
	}
	s.recordKeys = append(s.recordKeys, fsm.Key{Resource: copies.Store, Name: pv.Name})
	if record := volumeutil.RecordOf(s.view, pv); record != nil && record.DeletionTimestamp == nil {
		s.records[claimKey{Namespace: c.Namespace, Name: c.Name}] = &record.Spec
	} else {
		s.stop = fmt.Sprintf("persistentvolume %q has no VolumeCopies object with the same name", pv.Name)
	}
}

// orderOf returns nil if the claim is of another provisioner, or has its record.
func orderOf(v fsm.View, c *corev1.PersistentVolumeClaim) (*volumeutil.Order, error) {
	class := volumeutil.Class(v, volumeutil.ClassName(c))
	if class == nil || class.Provisioner != copies.Driver || volumeutil.Record(v, volumeutil.VolumeName(c)) != nil {
		return nil, nil
	}
	return volumeutil.OrderOf(v, c, class)
}

// imageRoom returns the room that is left for disk images in this round. It counts the claims that have a selected node and
// no record yet.
func (cache *clusterCache) imageRoom() *volumeutil.Room {
	if cache.diskRoom == nil {
		cache.diskRoom = volumeutil.NewRoom(cache.view)
		for o := range cache.view.ByIndex(volumeutil.Claims, kinds.ByVolume, "") {
			c := o.Value.(*corev1.PersistentVolumeClaim)
			node := volumeutil.Node(cache.view, c.Annotations[selectednode.Annotation])
			if node == nil || c.DeletionTimestamp != nil {
				continue
			}
			// A claim that the provisioner will reject takes no room, or it could block the space that is kept for others.
			order, err := orderOf(cache.view, c)
			if order != nil && err == nil && order.Refusal(cache.diskRoom, node) == "" {
				order.Place(cache.diskRoom, node.Name)
			}
		}
	}
	return cache.diskRoom
}

// checkCopies admits the nodes that can open the pod's disk images.
func checkCopies(cache *clusterCache, _ *corev1.Pod) check {
	s := cache.attempt.volumes
	if s == nil || len(s.records) == 0 {
		return check{}
	}
	refuse := func(slot int) (why string) {
		for claim, spec := range s.records {
			why = max(why, cache.refuseCopy(claim, spec, cache.slots[slot].obj.Name)) // the same reason in any order
		}
		return why
	}
	return check{
		admits: func(slot int) bool { return refuse(slot) == "" },
		why:    func(slot int) []string { return []string{refuse(slot)} },
	}
}

func (cache *clusterCache) refuseCopy(claim claimKey, spec *copies.Spec, name string) string {
	switch {
	case !spec.Serves(name):
		return reasonNoCopy
	case spec.Arriving() != nil:
		return reasonMoving
	case spec.Mirror == nil:
		return ""
	case spec.Mirror.Restored:
		return reasonRestored
	}
	peer := spec.PeerOf(name)
	if peer == nil {
		return ""
	}
	switch other := cache.nodes[peer.Node]; {
	case other == nil || fence.Lost(other.obj): // the record, and not its pods, keeps a lost node from writing
	case other.claims[claim] > 0:
		return reasonOtherNode
	case spec.On(name).MoveTo != "" && peer.MoveTo == "" && spec.Serves(peer.Node):
		return reasonMoving
	}
	return ""
}

// readiest filters the slots in place, and returns the nodes where the replicated volumes open soonest: a copy that does not
// wait for its peer, and then the primary. It may be called on nil.
func (s *volumes) readiest(cache *clusterCache, slots []int) []int {
	if s == nil || len(s.records) == 0 {
		return slots
	}
	delay := func(slot int) (n int) {
		name := cache.slots[slot].obj.Name
		for _, spec := range s.records {
			if spec.On(name).Waiting {
				n += len(s.records) + 1
			}
			if spec.Mirror != nil && spec.Mirror.Primary != name {
				n++
			}
		}
		return n
	}
	least := math.MaxInt
	for _, slot := range slots {
		least = min(least, delay(slot))
	}
	return keep(slots, func(slot int) bool { return delay(slot) == least })
}

// refuseOrders says why the node has no room for the claims without a volume in found; empty if it has.
func (s *volumes) refuseOrders(node *corev1.Node, found []*corev1.PersistentVolume) string {
	var asked int64
	for i, order := range s.orders {
		if order == nil || found[i] != nil {
			continue
		}
		if why := order.Refusal(s.room(), node); why != "" {
			return "node(s) " + why
		}
		asked += order.Request()
		if asked > s.room().Free(node.Name) {
			return cannotPrefix + "reserve the pod's volumes together"
		}
		if order.CheckShare(s.room(), node.Name, asked) != nil {
			return cannotPrefix + "reserve the pod's volumes together within the namespace's share"
		}
	}
	return ""
}

// usesImages reports whether a change of a record or an offer may help the pod. It may be called on nil.
func (s *volumes) usesImages() bool {
	return s != nil && (s.records != nil || slices.ContainsFunc(s.supplies, func(one supply) bool { return one.class.Provisioner == copies.Driver }))
}
