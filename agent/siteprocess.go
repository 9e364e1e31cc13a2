package agent

import (
	"fmt"
	"os"
	"path/filepath"

	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/holt-project/holt/internal/linux/memory"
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
		return max(memory.Limit(os.DirFS("/"))/4, 2*minSitesMemory), nil
	}
	limit, err := resource.ParseQuantity(c.SitesMemoryLimit)
	if err != nil || limit.Value() < minSitesMemory {
		return 0, fmt.Errorf("--sites-memory-limit %q: give at least %dMi, as in 2Gi", c.SitesMemoryLimit, minSitesMemory>>20)
	}
	return limit.Value(), nil
}
