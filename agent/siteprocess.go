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

// minSitesMemory lets the process of sites start and serve some hundred connections.
const minSitesMemory = 64 << 20

// SitesCgroup returns the cgroup of the process of sites. It is beside the pods' root, so it takes nothing of their limit.
func SitesCgroup(cgroupRoot string) string { return filepath.Clean(cgroupRoot) + "-sites" }

// sitesMemory returns the limit of the process of sites, in bytes.
func (c *Config) sitesMemory() (int64, error) {
	if c.SitesMemoryLimit == "" {
		return max(memory.Limit(os.DirFS("/"))/4, 4*minSitesMemory), nil
	}
	limit, err := resource.ParseQuantity(c.SitesMemoryLimit)
	if err != nil || limit.Value() < minSitesMemory {
		return 0, fmt.Errorf("--sites-memory-limit %q: give at least %dMi, as in 2Gi", c.SitesMemoryLimit, minSitesMemory>>20)
	}
	return limit.Value(), nil
}

// readyWithSites delays Config.Ready in the trial of an upgrade until the process of sites serves. So a binary whose
// process cannot start on this machine is rolled back.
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
		for !s.Serves(ctx) && sleep.For(ctx, 50*time.Millisecond) {
		}
		if ctx.Err() == nil {
			ready()
		}
	})
}
