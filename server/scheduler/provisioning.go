package scheduler

import (
	"fmt"
	"math"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/volumes/selectednode"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// provisioning remembers where a waiting pod has asked for volumes. A provisioner that cannot serve the node removes the
// annotation selected-node. Scores are deterministic, so without this memory the pod would select the same node forever.
type provisioning struct {
	asked  map[types.UID]string // the selected node, by claim
	failed map[string]int       // by node
}

// ask selects the node for the claim's volume.
func (h *provisioning) ask(p *controllers.Plan, c *corev1.PersistentVolumeClaim, node string) {
	if h.asked == nil {
		h.asked = map[types.UID]string{}
		h.failed = map[string]int{}
	}
	h.asked[c.UID] = node
	if c.Annotations[selectednode.Annotation] != node {
		next := c.DeepCopy()
		volumeutil.Annotate(next, selectednode.Annotation, node)
		p.Update(volumeutil.Claims, next)
	}
}

// failure returns a message if a provisioner has rejected the selected node since the last attempt, and counts that failure.
// A claim that names no provisioner has never been selected: that write has failed.
func (h *provisioning) failure(s *volumes) (message string) {
	if s == nil {
		return ""
	}
	for _, c := range s.delayed {
		if node := h.asked[c.UID]; node != "" && !volumeutil.Has(c, selectednode.Annotation) && volumeutil.Has(c, volumeutil.StorageProvisioner) {
			h.failed[node]++
			delete(h.asked, c.UID)
			message = fmt.Sprintf("binding volumes: provisioning failed for PVC %q on node %s", c.Name, node)
		}
	}
	return message
}

func (h *provisioning) failures() (total int) {
	for _, n := range h.failed {
		total += n
	}
	return total
}

// leastFailed filters the slots in place, and returns the nodes where provisioning has failed least often.
func (h *provisioning) leastFailed(cache *clusterCache, slots []int) []int {
	if len(h.failed) == 0 {
		return slots
	}
	least := math.MaxInt
	for _, slot := range slots {
		least = min(least, h.failed[cache.slots[slot].obj.Name])
	}
	return keep(slots, func(slot int) bool { return h.failed[cache.slots[slot].obj.Name] == least })
}
