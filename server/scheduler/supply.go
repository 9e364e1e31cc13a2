package scheduler

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/selectednode"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const capacities = "csistoragecapacities.storage.k8s.io"

// supply says on which nodes a claim's class can provision its volume.
type supply struct {
	class *storagev1.StorageClass
	// selected is the node on which the volume is being provisioned. The pod can go nowhere else.
	selected string
	// impossible says why the class cannot serve the claim on any node.
	impossible string
	// pools has the CSIStorageCapacities with room for the claim, by a label that their nodes need. It is nil if the driver
	// reports no capacity.
	pools map[demand][]storagePool
}

type storagePool struct {
	nodes labels.Selector
	left  float64 // the share of its capacity that the claim leaves free
}

func newSupply(v fsm.View, c *corev1.PersistentVolumeClaim) supply {
	s := supply{class: volumeutil.Class(v, volumeutil.ClassName(c)), selected: c.Annotations[selectednode.Annotation]}
	driver := volumeutil.Driver(v, s.class.Provisioner)
	if s.selected != "" || driver == nil || !ptr.Deref(driver.Spec.StorageCapacity, false) {
		return s
	}
	s.pools = map[demand][]storagePool{}
	for o := range v.List(capacities, "") {
		if capacity := o.Value.(*storagev1.CSIStorageCapacity); capacity.StorageClassName == s.class.Name {
			s.add(capacity, c.Spec.Resources.Requests.Storage().Value())
		}
	}
	return s
}

func (s *supply) add(c *storagev1.CSIStorageCapacity, size int64) {
	limit := c.MaximumVolumeSize
	if limit == nil {
		limit = c.Capacity
	}
	// A capacity with an invalid topology is ignored, like one that has no topology or is too small.
	nodes, err := metav1.LabelSelectorAsSelector(c.NodeTopology)
	if err != nil || c.NodeTopology == nil || limit == nil || limit.Value() < size {
		return
	}
	pool := storagePool{nodes: nodes}
	if c.Capacity != nil && c.Capacity.Value() > size {
		pool.left = 1 - float64(size)/float64(c.Capacity.Value())
	}
	var d demand // the label with the fewest pools so far, because that tells nodes apart best
	for key, value := range c.NodeTopology.MatchLabels {
		if label := (demand{key, value}); d.key == "" || len(s.pools[label]) < len(s.pools[d]) {
			d = label
		}
	}
	s.pools[d] = append(s.pools[d], pool)
}

// left returns the largest share that the claim leaves free in a pool of the node, or -1 if no pool has room.
func (s *supply) left(node *corev1.Node) float64 {
	most := -1.0
	look := func(d demand) {
		for _, pool := range s.pools[d] {
			if pool.left > most && pool.nodes.Matches(labels.Set(node.Labels)) {
				most = pool.left
			}
		}
	}
	look(demand{})
	for key, value := range node.Labels {
		look(demand{key, value})
	}
	return most
}

// refuse says why the volume cannot be provisioned on the node; empty if it can.
func (s *supply) refuse(node *corev1.Node) string {
	switch {
	case s.class.Provisioner == volumeutil.NoProvisioner:
		return reasonNoVolume
	case s.impossible != "":
		return s.impossible
	case s.selected == node.Name:
		return ""
	case s.selected != "" || !volumeutil.Allows(s.class, node):
		return reasonNoVolume
	case s.pools != nil && s.left(node) < 0:
		return reasonNoSpace
	}
	return ""
}

// capacityScore prefers the nodes on which the pod's new volumes leave most of the reported capacity free.
func capacityScore(cache *clusterCache, _ *corev1.Pod) scoreFunc {
	if cache.attempt.volumes == nil {
		return nil
	}
	tracked := slices.DeleteFunc(slices.Clone(cache.attempt.volumes.supplies), func(s supply) bool { return s.pools == nil })
	if len(tracked) == 0 {
		return nil
	}
	return func(slots []int, scores []float64) {
		for i, slot := range slots {
			scores[i] = 0
			for _, s := range tracked {
				scores[i] += maxScore * max(0, s.left(cache.slots[slot].obj)) / float64(len(tracked))
			}
		}
	}
}
