package scheduler

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/volumeutil"
)

// volumes holds the demands of a pod's claims on its node.
type volumes struct {
	view fsm.View
	// stop says why no node will do; empty if one may.
	stop string
	// made means that the missing claim is an ephemeral volume's, which a controller creates at once.
	made bool
	// bound are the volumes that the pod has already.
	bound []*corev1.PersistentVolume
	// delayed are the claims that get their volumes once the pod has a node, the largest first.
	delayed []*corev1.PersistentVolumeClaim
	// candidates has an entry for each delayed claim.
	candidates []volumeCandidates
}

// checkVolumes is about the volumes that a pod has, or is to get once it has a node.
func checkVolumes(cache *clusterCache, pod *corev1.Pod) check {
	s := volumesOf(cache.view, pod)
	if s == nil {
		return check{}
	}
	return check{
		admits: func(slot int) bool { return s.refuse(cache.slots[slot].obj) == "" },
		why:    func(slot int) []string { return []string{s.refuse(cache.slots[slot].obj)} },
	}
}

// volumesOf looks at the pod's claims; nil if it has none.
func volumesOf(v fsm.View, pod *corev1.Pod) *volumes {
	var all *volumes
	for i := range pod.Spec.Volumes {
		name, ephemeral := volumeutil.ClaimOf(pod, &pod.Spec.Volumes[i])
		if name == "" {
			continue
		}
		if all == nil {
			all = &volumes{view: v}
		}
		c := volumeutil.Claim(v, pod.Namespace, name)
		if why := unusable(v, pod, c, name, ephemeral); why != "" {
			return &volumes{view: v, stop: why, made: ephemeral && c == nil}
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

// unusable says why the pod cannot have the claim, in Kubernetes' words; empty if it can.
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
	case !volumeutil.FullyBound(c) && !volumeutil.Delayed(v, c):
		return "pod has unbound immediate PersistentVolumeClaims"
	case slices.Contains(c.Spec.AccessModes, corev1.ReadWriteOncePod) && usedByAnother(v, pod, name):
		return "node has pod using PersistentVolumeClaim with the same name and ReadWriteOncePod access mode"
	}
	return ""
}

// usedByAnother reports whether another pod that has a node uses the claim.
func usedByAnother(v fsm.View, pod *corev1.Pod, claim string) bool {
	for o := range v.List("pods", pod.Namespace) {
		other, ok := o.Value.(*corev1.Pod)
		if !ok || other.UID == pod.UID || other.Spec.NodeName == "" || podrules.HasEnded(other) {
			continue
		}
		if slices.ContainsFunc(other.Spec.Volumes, func(volume corev1.Volume) bool {
			name, _ := volumeutil.ClaimOf(other, &volume)
			return name == claim
		}) {
			return true
		}
	}
	return false
}

// brief reports whether the pod waits only for an ephemeral volume's claim. It may be called on nil.
func (s *volumes) brief() bool { return s != nil && s.made }

func (s *volumes) add(c *corev1.PersistentVolumeClaim) {
	if !volumeutil.FullyBound(c) {
		if !slices.Contains(s.delayed, c) {
			s.delayed = append(s.delayed, c)
		}
		return
	}
	if pv := volumeutil.Volume(s.view, c.Spec.VolumeName); pv != nil {
		s.bound = append(s.bound, pv)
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
	}
}

// refuse says why the node will not do; empty if it will.
func (s *volumes) refuse(node *corev1.Node) string {
	switch {
	case s.stop != "":
		return s.stop
	case slices.ContainsFunc(s.bound, func(pv *corev1.PersistentVolume) bool { return !volumeutil.Reachable(pv, node) }):
		return "node(s) didn't match PersistentVolume's node affinity"
	}
	if _, ok := s.match(node); !ok {
		return "node(s) didn't find available persistent volumes to bind"
	}
	return ""
}

// match returns a volume on the node for each delayed claim, or nil for a claim whose volume must be provisioned. It reports
// whether every claim can get a volume.
func (s *volumes) match(node *corev1.Node) ([]*corev1.PersistentVolume, bool) {
	found := make([]*corev1.PersistentVolume, len(s.delayed))
	for i, c := range s.delayed {
		found[i] = s.candidates[i].best(node, found[:i])
		if found[i] == nil && !s.provisions(c, node) {
			return nil, false
		}
	}
	return found, true
}

// provisions reports whether a volume for the claim can be made on the node. Once one is being made on a node, the pod
// can go nowhere else.
func (s *volumes) provisions(c *corev1.PersistentVolumeClaim, node *corev1.Node) bool {
	class := volumeutil.Class(s.view, volumeutil.ClassName(c))
	if class == nil || class.Provisioner == volumeutil.NoProvisioner {
		return false
	}
	if selected := c.Annotations[volumeutil.SelectedNode]; selected != "" {
		return selected == node.Name
	}
	return allowed(class, node)
}

// allowed evaluates a class's topologies, which are alternatives.
func allowed(class *storagev1.StorageClass, node *corev1.Node) bool {
	return len(class.AllowedTopologies) == 0 || slices.ContainsFunc(class.AllowedTopologies, func(t corev1.TopologySelectorTerm) bool {
		return len(t.MatchLabelExpressions) > 0 && !slices.ContainsFunc(t.MatchLabelExpressions, func(r corev1.TopologySelectorLabelRequirement) bool {
			value, has := node.Labels[r.Key]
			return !has || !slices.Contains(r.Values, value)
		})
	})
}

// reserve binds or requests volumes on the node for the pod's delayed claims, and reports whether the pod must wait for them.
// The pod is bound only after it has all its volumes. reserve may be called on nil.
func (s *volumes) reserve(p *controllers.Plan, node *corev1.Node) (wait bool) {
	if s == nil || len(s.delayed) == 0 {
		return false
	}
	found, ok := s.match(node)
	if !ok {
		return true
	}
	for i, c := range s.delayed {
		switch pv := found[i]; {
		case pv != nil && (pv.Spec.ClaimRef == nil || pv.Spec.ClaimRef.UID == ""):
			next := pv.DeepCopy()
			if pv.Spec.ClaimRef == nil {
				volumeutil.Annotate(next, volumeutil.BoundByController, "yes")
			}
			next.Spec.ClaimRef = volumeutil.Reference(c)
			p.Update(volumeutil.Volumes, next)
		case pv == nil && c.Annotations[volumeutil.SelectedNode] != node.Name:
			next := c.DeepCopy()
			volumeutil.Annotate(next, volumeutil.SelectedNode, node.Name)
			p.Update(volumeutil.Claims, next)
		}
	}
	return true
}
