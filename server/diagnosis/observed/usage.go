package observed

import (
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

// usageMemory is long enough for one round through the largest cluster.
const usageMemory = 15 * time.Minute

// Container identifies a container of a pod.
type Container struct {
	Pod  types.UID
	Name string
}

// Usage is one node's measurement. To save memory, it has only the containers and volumes that are close to their limits.
type Usage struct {
	Time time.Time
	// Memory leaves out the file cache, which the kernel frees when it needs to.
	Memory map[Container]uint64
	Claims map[nodestats.ClaimRef]nodestats.FS
}

// SetUsage replaces the measurement of a node.
func (r *Record) SetUsage(node string, u Usage) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(u.Memory)+len(u.Claims) == 0 {
		delete(r.usage, node)
		return
	}
	r.usage[node] = u
}

// Usage returns the last measurement of a node.
func (r *Record) Usage(node string) Usage {
	if r == nil {
		return Usage{}
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.usage[node]
}
