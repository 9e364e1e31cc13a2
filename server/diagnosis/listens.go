package diagnosis

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/cache"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

// Repeated returns the configuration for a caller that examines the same pods repeatedly. It remembers an open port for ten
// minutes, or until the pod changes, because databases log empty connections and some block the client that makes them.
func (c Config) Repeated() Config {
	connect := c.Listens
	open := cache.NewExpiring()
	c.Listens = func(ctx context.Context, pod *corev1.Pod, port uint16) (bool, error) {
		key := fmt.Sprintln(pod.UID, pod.ResourceVersion, port)
		if _, known := open.Get(key); known {
			return true, nil
		}
		// A closed port or an error is not remembered, so the next call connects again.
		listens, err := connect(ctx, pod, port)
		if listens && err == nil {
			open.Set(key, nil, 10*time.Minute)
		}
		return listens, err
	}
	return c
}

// Unattended is like Repeated, for a caller that never stops. It takes the usage of volumes from the last observation instead of
// asking the nodes, so it knows that usage only for volumes that are nearly full.
func (c Config) Unattended() Config {
	c.Mounted = func(_ context.Context, asked []*corev1.Node) map[string]map[nodestats.ClaimRef]nodestats.FS {
		all := map[string]map[nodestats.ClaimRef]nodestats.FS{}
		for _, n := range asked {
			all[n.Name] = c.Observed.Usage(n.Name).Claims
		}
		return all
	}
	return c.Repeated()
}
