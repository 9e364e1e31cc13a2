package volumeutil

import (
	"cmp"
	"errors"
	"iter"
	"slices"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/podrules/nodeselector"
)

// All lists the volumes.
func All(v fsm.View) iter.Seq[*corev1.PersistentVolume] {
	return func(yield func(*corev1.PersistentVolume) bool) {
		for o := range v.List(Volumes, "") {
			if pv, ok := o.Value.(*corev1.PersistentVolume); ok && !yield(pv) {
				return
			}
		}
	}
}

// Best returns the volume that fits the claim best, or nil. A volume that is reserved for the claim wins, and otherwise
// Compare decides. A claim with delayed binding gets only a reserved volume.
func Best(c *corev1.PersistentVolumeClaim, volumes iter.Seq[*corev1.PersistentVolume], delayed bool) *corev1.PersistentVolume {
	reserved, free := Candidates(c, volumes)
	if reserved != nil || delayed || len(free) == 0 {
		return reserved
	}
	return slices.MinFunc(free, Compare)
}

// Candidates returns the volume that is reserved for the claim, or else all free volumes that match it. It does not consider
// which nodes can reach them.
func Candidates(c *corev1.PersistentVolumeClaim, volumes iter.Seq[*corev1.PersistentVolume]) (reserved *corev1.PersistentVolume, free []*corev1.PersistentVolume) {
	for pv := range volumes {
		ours := Reserves(pv, c)
		taken := pv.Spec.ClaimRef != nil && !ours
		if taken || pv.DeletionTimestamp != nil {
			continue
		}
		if !largeEnough(pv, c) || !SameMode(pv, c) || !sameAttributes(pv, c) || !grants(pv, c) {
			continue
		}
		if ours {
			return pv, nil
		}
		if pv.Status.Phase == corev1.VolumeAvailable && selects(c, pv) && VolumeClass(pv) == ClassName(c) {
			free = append(free, pv)
		}
	}
	return nil, free
}

// Compare orders volumes by their number of access modes, and then by size.
func Compare(a, b *corev1.PersistentVolume) int {
	return cmp.Or(cmp.Compare(len(a.Spec.AccessModes), len(b.Spec.AccessModes)), a.Spec.Capacity.Storage().Cmp(*b.Spec.Capacity.Storage()))
}

// Unfit says why the volume cannot serve the claim that names it, or nil.
func Unfit(pv *corev1.PersistentVolume, c *corev1.PersistentVolumeClaim) error {
	switch {
	case pv.DeletionTimestamp != nil:
		return errors.New("the volume is marked for deletion \"" + pv.Name + "\"")
	case !largeEnough(pv, c):
		return errors.New("requested PV is too small")
	case VolumeClass(pv) != ClassName(c):
		return errors.New("storageClassName does not match")
	case !sameAttributes(pv, c):
		return errors.New("volumeAttributesClassName does not match")
	case !SameMode(pv, c):
		return errors.New("incompatible volumeMode")
	case !grants(pv, c):
		return errors.New("incompatible accessMode")
	}
	return nil
}

func largeEnough(pv *corev1.PersistentVolume, c *corev1.PersistentVolumeClaim) bool {
	return pv.Spec.Capacity.Storage().Cmp(*c.Spec.Resources.Requests.Storage()) >= 0
}

// SameMode reports whether both are a file system, or both a device.
func SameMode(pv *corev1.PersistentVolume, c *corev1.PersistentVolumeClaim) bool {
	mode := func(m *corev1.PersistentVolumeMode) corev1.PersistentVolumeMode {
		if m == nil {
			return corev1.PersistentVolumeFilesystem
		}
		return *m
	}
	return mode(pv.Spec.VolumeMode) == mode(c.Spec.VolumeMode)
}

func sameAttributes(pv *corev1.PersistentVolume, c *corev1.PersistentVolumeClaim) bool {
	text := func(s *string) string {
		if s == nil {
			return ""
		}
		return *s
	}
	return text(pv.Spec.VolumeAttributesClassName) == text(c.Spec.VolumeAttributesClassName)
}

// grants reports whether the volume has all access modes that the claim asks for.
func grants(pv *corev1.PersistentVolume, c *corev1.PersistentVolumeClaim) bool {
	return !slices.ContainsFunc(c.Spec.AccessModes, func(m corev1.PersistentVolumeAccessMode) bool {
		return !slices.Contains(pv.Spec.AccessModes, m)
	})
}

func selects(c *corev1.PersistentVolumeClaim, pv *corev1.PersistentVolume) bool {
	if c.Spec.Selector == nil {
		return true
	}
	sel, err := metav1.LabelSelectorAsSelector(c.Spec.Selector)
	return err == nil && sel.Matches(labels.Set(pv.Labels))
}

// Reachable reports whether the volume's node affinity allows the node. Its terms are alternatives.
func Reachable(pv *corev1.PersistentVolume, node *corev1.Node) bool {
	a := pv.Spec.NodeAffinity
	return a == nil || nodeselector.Matches(node, a.Required) && !localvolume.MoveOf(pv).Active
}

// Allows reports whether the node matches one of the class's allowedTopologies. A class without any allows every node.
func Allows(class *storagev1.StorageClass, node *corev1.Node) bool {
	if len(class.AllowedTopologies) == 0 {
		return true
	}
	isUnmet := func(r corev1.TopologySelectorLabelRequirement) bool {
		value, has := node.Labels[r.Key]
		return !has || !slices.Contains(r.Values, value)
	}
	for _, term := range class.AllowedTopologies {
		if len(term.MatchLabelExpressions) > 0 && !slices.ContainsFunc(term.MatchLabelExpressions, isUnmet) {
			return true
		}
	}
	return false
}
