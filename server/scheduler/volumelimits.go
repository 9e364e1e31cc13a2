package scheduler

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const reasonVolumeCount = "node(s) exceed max volume count"

type claimKey = types.NamespacedName

// claimUsers counts the placed pods that use each PersistentVolumeClaim.
type claimUsers map[claimKey]int

// add counts a pod as a user of its claims, or undoes that if n is -1.
func (u *claimUsers) add(p *placed, n int) {
	for _, k := range p.claims {
		if *u == nil {
			*u = claimUsers{}
		}
		(*u)[k] += n
		if (*u)[k] == 0 {
			delete(*u, k)
		}
	}
}

func claimsOf(pod *corev1.Pod) (all []claimKey) {
	for i := range pod.Spec.Volumes {
		if name, _ := volumeutil.ClaimOf(pod, &pod.Spec.Volumes[i]); name != "" {
			all = append(all, claimKey{Namespace: pod.Namespace, Name: name})
		}
	}
	return all
}

// checkSinglePod refuses all nodes while another pod uses one of the pod's ReadWriteOncePod claims.
func checkSinglePod(cache *clusterCache, pod *corev1.Pod) check {
	if cache.attempt.volumes == nil {
		return check{}
	}
	var single []claimKey
	for _, c := range cache.attempt.volumes.claims {
		if slices.Contains(c.Spec.AccessModes, corev1.ReadWriteOncePod) {
			single = append(single, claimKey{Namespace: pod.Namespace, Name: c.Name})
		}
	}
	if len(single) == 0 {
		return check{}
	}
	return check{
		admits: func(int) bool {
			return !slices.ContainsFunc(single, func(k claimKey) bool { return cache.claims[k] > 0 })
		},
		why: always("node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode already in-use by another pod"),
	}
}

// csiVolume identifies a volume of a CSI driver by its handle, or by its claim while it is not provisioned.
// The driver is empty for all other volumes.
type csiVolume struct {
	driver, handle string
	claim          claimKey
}

func csiVolumeNamed(v fsm.View, name string) (volume csiVolume, exists bool) {
	pv := volumeutil.Volume(v, name)
	if pv == nil || pv.Spec.CSI == nil {
		return csiVolume{}, pv != nil
	}
	return csiVolume{driver: pv.Spec.CSI.Driver, handle: pv.Spec.CSI.VolumeHandle}, true
}

// csiVolumeOf returns the volume that the claim has or will get. c may be nil.
func csiVolumeOf(v fsm.View, c *corev1.PersistentVolumeClaim) csiVolume {
	if c == nil {
		return csiVolume{}
	}
	if volume, exists := csiVolumeNamed(v, c.Spec.VolumeName); exists {
		return volume
	}
	class := volumeutil.Class(v, volumeutil.ClassName(c))
	if class == nil || class.Provisioner == localvolume.Provisioner {
		return csiVolume{}
	}
	return csiVolume{driver: class.Provisioner, claim: claimKey{Namespace: c.Namespace, Name: c.Name}}
}

// driverDemand is the volumes that a pod needs of one CSI driver.
type driverDemand struct {
	driver  string
	volumes []csiVolume
	// required is set if the driver asks that its pods go only to nodes where it is registered.
	required bool
}

// checkVolumeLimits admits the nodes that can attach the pod's CSI volumes.
func checkVolumeLimits(cache *clusterCache, _ *corev1.Pod) check {
	if cache.attempt.volumes == nil {
		return check{}
	}
	demands := driverDemands(cache.view, cache.attempt.volumes.claims)
	if len(demands) == 0 {
		return check{}
	}
	refuse := func(slot int) string {
		for i := range demands {
			if why := demands[i].refuse(cache.view, cache.slots[slot]); why != "" {
				return why
			}
		}
		return ""
	}
	return check{
		admits: func(slot int) bool { return refuse(slot) == "" },
		why:    func(slot int) []string { return []string{refuse(slot)} },
	}
}

func driverDemands(v fsm.View, claims []*corev1.PersistentVolumeClaim) (all []driverDemand) {
	for _, c := range claims {
		volume := csiVolumeOf(v, c)
		if volume.driver == "" {
			continue
		}
		i := slices.IndexFunc(all, func(d driverDemand) bool { return d.driver == volume.driver })
		if i < 0 {
			driver := volumeutil.Driver(v, volume.driver)
			required := driver != nil && ptr.Deref(driver.Spec.PreventPodSchedulingIfMissing, false)
			i = len(all)
			all = append(all, driverDemand{driver: volume.driver, required: required})
		}
		all[i].volumes = append(all[i].volumes, volume)
	}
	return all
}

// refuse says why the node cannot take the volumes; empty if it can.
func (d *driverDemand) refuse(v fsm.View, n *node) string {
	registered := volumeutil.NodeDriver(v, n.obj.Name, d.driver)
	switch {
	case registered == nil && d.required:
		return d.driver + " CSI driver is not installed on the node"
	case registered == nil || registered.Allocatable == nil || registered.Allocatable.Count == nil:
		return ""
	case d.exceeds(v, n, int(*registered.Allocatable.Count)):
		return reasonVolumeCount
	}
	return ""
}

// exceeds reports whether the pod would take the node beyond the driver's limit. The volumes of the node's pods count, and
// the volumes that are still attached to it. A volume counts once.
func (d *driverDemand) exceeds(v fsm.View, n *node, limit int) bool {
	attachments := slices.Collect(v.ByIndex(volumeutil.Attachments, "node", n.obj.Name))
	if len(n.claims)+len(attachments)+len(d.volumes) <= limit {
		return false
	}
	used := sets.New[csiVolume]()
	for k := range n.claims {
		if volume := csiVolumeOf(v, volumeutil.Claim(v, k.Namespace, k.Name)); volume.driver == d.driver {
			used.Insert(volume)
		}
	}
	for _, o := range attachments {
		name := ptr.Deref(o.Value.(*storagev1.VolumeAttachment).Spec.Source.PersistentVolumeName, "")
		if volume, _ := csiVolumeNamed(v, name); volume.driver == d.driver {
			used.Insert(volume)
		}
	}
	if used.HasAll(d.volumes...) {
		return false
	}
	used.Insert(d.volumes...)
	return used.Len() > limit
}
