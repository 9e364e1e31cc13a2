package agent

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/holt-project/holt/agent/sites"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/linux/memory"
	"github.com/holt-project/holt/internal/sleep"
)

// SitesCommand is the subcommand of holt agent that calls siteprocess.Main.
const SitesCommand = "sites"

// minSitesMemory is enough for the site process to start and serve a few hundred connections.
const minSitesMemory = 64 << 20

// SitesCgroup returns the cgroup of the site process. It is a sibling of the pods' root cgroup, so the process does not
// count against the pods' limit.
func SitesCgroup(cgroupRoot string) string { return filepath.Clean(cgroupRoot) + "-sites" }

// sitesMemory returns the memory limit of the site process, in bytes.
func (c *Config) sitesMemory() (int64, error) {
	if c.SitesMemoryLimit == "" {
		// Limit is 0 if the memory size cannot be read, so the lower bound applies.
		return max(memory.Limit(os.DirFS("/"))/4, 4*minSitesMemory), nil
	}
	limit, err := resource.ParseQuantity(c.SitesMemoryLimit)
	if err != nil || limit.Value() < minSitesMemory {
		return 0, fmt.Errorf("--sites-memory-limit %q: must be a quantity of at least %dMi, such as 2Gi", c.SitesMemoryLimit, minSitesMemory>>20)
	}
	return limit.Value(), nil
}

// readyWithSites delays Config.Ready until the site process is serving, if an upgrade is on trial. That way, a binary whose
// site process cannot start on this machine is rolled back.
func readyWithSites(t *tasks, cfg *Config, s *sites.Sites) {
	if cfg.Ready == nil || cfg.upgradeDowntime() == 0 {
		return
	}
	ready := cfg.Ready
	registered, markRegistered := latch()
	cfg.Ready = markRegistered
	t.start(func(ctx context.Context) {
		client.AwaitAll(ctx, registered)
		limited, cancel := context.WithTimeout(ctx, optionalTimeout)
		defer cancel()
		client.AwaitAll(limited, s.Ready())
		for !s.Serves(ctx) {
			if !sleep.For(ctx, 50*time.Millisecond) {
				return
			}
		}
		if ctx.Err() == nil {
			ready()
		}
	})
}
