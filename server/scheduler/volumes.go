package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const (
	reasonNoVolume = "node(s) didn't find available persistent volumes to bind"
	reasonNoSpace  = "node(s) did not have enough free storage"
	// reasonAwaitsNodes follows the name of a claim.
	reasonAwaitsNodes = "is waiting for more nodes to join before it is restored from its backup"
)

// volumes holds the demands of a pod's claims on its node.
type volumes struct {
	view fsm.View
	// stop is a reason that rules out every node, or empty.
	stop string
	// unusableClaim is the claim that stop is about, if the pod cannot use it yet.
	unusableClaim fsm.Key
	// claims are all claims of the pod, each once.
	claims []*corev1.PersistentVolumeClaim
	// bound are the volumes that the pod has already.
	bound []*corev1.PersistentVolume
	// delayed are the claims that get their volumes once the pod has a node, the largest first.
	delayed []*corev1.PersistentVolumeClaim
	// candidates and supplies have an entry for each delayed claim.
	candidates []volumeCandidates
	supplies   []supply
	// orders has an entry for each delayed claim, which is nil unless the claim still needs room for a disk image.
	orders []*volumeutil.Order
	room   func() *volumeutil.Room
	// selected is the same map as clusterCache.selected.
	selected map[types.UID]string
	// records has the disk images of the bound claims.
	records    map[claimKey]*copies.Spec
	recordKeys []fsm.Key
}

// checkVolumes admits the nodes that can reach the pod's bound volumes, and can provide volumes for its other claims.
func checkVolumes(cache *clusterCache, _ *corev1.Pod) check {
	s := cache.attempt.volumes
	if s == nil {
		return check{}
	}
	return check{
		admits: func(slot int) bool { return s.refuse(cache.slots[slot].obj) == "" },
		why:    func(slot int) []string { return []string{s.refuse(cache.slots[slot].obj)} },
	}
}

// volumesOf returns what the pod's claims require of a node, or nil if it has no claims.
func (cache *clusterCache) volumesOf(pod *corev1.Pod) *volumes {
	v := cache.view
	var all *volumes
	for i := range pod.Spec.Volumes {
		name, ephemeral := volumeutil.ClaimOf(pod, &pod.Spec.Volumes[i])
		if name == "" {
			continue
		}
		if all == nil {
			all = &volumes{view: v, room: cache.imageRoom, selected: cache.selected}
		}
		c := volumeutil.Claim(v, pod.Namespace, name)
		if why := unusable(v, pod, c, name, ephemeral); why != "" {
			return &volumes{view: v, stop: why, unusableClaim: fsm.Key{Resource: volumeutil.Claims, Namespace: pod.Namespace, Name: name}}
		}
		all.add(c)
	}
	if all != nil && len(all.delayed) > 0 {
		slices.SortStableFunc(all.delayed, func(a, b *corev1.PersistentVolumeClaim) int {
			return b.Spec.Resources.Requests.Storage().Cmp(*a.Spec.Resources.Requests.Storage())
		})
		all.findFree()
	}
	return all
}

// unusable says why the pod cannot have the claim, in Kubernetes' words where it has any; empty if it can.
func unusable(v fsm.View, pod *corev1.Pod, c *corev1.PersistentVolumeClaim, name string, ephemeral bool) string {
	switch {
	case c == nil && ephemeral:
		return fmt.Sprintf("waiting for ephemeral volume controller to create the persistentvolumeclaim %q", name)
	case c == nil:
		return fmt.Sprintf("persistentvolumeclaim %q not found", name)
	case c.DeletionTimestamp != nil:
		return fmt.Sprintf("persistentvolumeclaim %q is being deleted", name)
	case c.Status.Phase == corev1.ClaimLost:
		return fmt.Sprintf("persistentvolumeclaim %q bound to non-existent persistentvolume %q", name, c.Spec.VolumeName)
	case ephemeral && !metav1.IsControlledBy(c, pod):
		return volumeutil.Foreign(pod, c)
	case c.Annotations[volumebackup.WaitForNodesAnnotation] != "":
		return fmt.Sprintf("persistentvolumeclaim %q %s", name, reasonAwaitsNodes)
	case volumeutil.FullyBound(c) && volumebackup.AwaitsImport(c): // an import rejects a volume that has a scheduled pod
		return fmt.Sprintf("persistentvolumeclaim %q has an unfinished import", name)
	case !volumeutil.FullyBound(c) && !volumeutil.Delayed(v, c):
		return "pod has unbound immediate PersistentVolumeClaims"
	}
	return ""
}

// awaited returns the objects that the pod is waiting for: a claim that it cannot use yet, or the records of its disk images.
// It may be called on nil.
func (s *volumes) awaited() []fsm.Key {
	switch {
	case s == nil:
		return nil
	case s.unusableClaim != fsm.Key{}:
		return []fsm.Key{s.unusableClaim}
	}
	return s.recordKeys
}

func (s *volumes) add(c *corev1.PersistentVolumeClaim) {
	if slices.Contains(s.claims, c) {
		return
	}
	s.claims = append(s.claims, c)
	if !volumeutil.FullyBound(c) {
		s.delayed = append(s.delayed, c)
		return
	}
	if pv := volumeutil.Volume(s.view, c.Spec.VolumeName); pv != nil {
		s.bound = append(s.bound, pv)
		s.addRecord(c, pv)
	} else {
		s.stop = fmt.Sprintf("persistentvolumeclaim %q bound to non-existent persistentvolume %q", c.Name, c.Spec.VolumeName)
	}
}

func (s *volumes) findFree() {
	var free []*corev1.PersistentVolume // usually few of all volumes
	for pv := range volumeutil.All(s.view) {
		if pv.Spec.ClaimRef == nil || slices.ContainsFunc(s.delayed, func(c *corev1.PersistentVolumeClaim) bool { return volumeutil.Reserves(pv, c) }) {
			free = append(free, pv)
		}
	}
	for _, c := range s.delayed {
		s.candidates = append(s.candidates, newVolumeCandidates(c, free))
		supply := newSupply(s.view, c)
		supply.selected = cmp.Or(s.selected[c.UID], supply.selected)
		order, err := orderOf(s.view, c)
		// The error becomes the reason why no node can provision this claim. The other claims are still examined.
		if err != nil {
			supply.impossible = cannotPrefix + fmt.Sprintf("provision persistentvolumeclaim %q: %v", c.Name, err)
		}
		if err != nil || supply.selected != "" { // imageRoom counts a claim with a selected node
			order = nil
		}
		s.supplies = append(s.supplies, supply)
		s.orders = append(s.orders, order)
	}
}

// refuse returns the reason why the node cannot provide the pod's volumes, or "" if it can.
func (s *volumes) refuse(node *corev1.Node) string {
	switch {
	case s.stop != "":
		return s.stop
	case slices.ContainsFunc(s.bound, func(pv *corev1.PersistentVolume) bool { return !volumeutil.Reachable(pv, node) }):
		return "node(s) didn't match PersistentVolume's node affinity"
	}
	_, why := s.match(node)
	return why
}

// match returns a volume on the node for each delayed claim, or nil for a claim whose volume must be provisioned. If a claim
// can get no volume, match returns the reason.
func (s *volumes) match(node *corev1.Node) (found []*corev1.PersistentVolume, why string) {
	found = make([]*corev1.PersistentVolume, len(s.delayed))
	for i := range s.delayed {
		found[i] = s.candidates[i].best(node, found[:i])
		if found[i] == nil {
			if why := s.supplies[i].refuse(node); why != "" {
				return nil, why
			}
		}
	}
	return found, s.refuseOrders(node, found)
}

// reserve binds or requests volumes on the node for the pod's delayed claims, and reports whether the pod must wait for them.
// The pod is bound only after it has all its volumes. reserve may be called on nil.
func (s *volumes) reserve(p *controllers.Plan, node *corev1.Node, asked *provisioning) (wait bool) {
	if s == nil || len(s.delayed) == 0 {
		return false
	}
	found, _ := s.match(node)
	for i, pv := range found {
		switch c := s.delayed[i]; {
		case pv == nil:
			asked.ask(p, c, node.Name)
			s.selected[c.UID] = node.Name // the round's other pods do not see the claim's annotation yet
			if order := s.orders[i]; order != nil {
				order.Place(s.room(), node.Name)
			}
		case pv.Spec.ClaimRef == nil || pv.Spec.ClaimRef.UID == "":
			next := pv.DeepCopy()
			if pv.Spec.ClaimRef == nil {
				volumeutil.Annotate(next, volumeutil.BoundByController, "yes")
			}
			next.Spec.ClaimRef = volumeutil.Reference(c)
			p.Update(volumeutil.Volumes, next)
		}
	}
	return true
}
