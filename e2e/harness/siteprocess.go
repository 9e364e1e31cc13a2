package harness

import (
	"path/filepath"

	"github.com/holt-project/holt/internal/localcluster"
)

// SiteProcess returns the ID of the process that serves a host's sites, or 0. hasCgroup tells whether its cgroup exists.
func (c *Cluster) SiteProcess(host string) (pid int, hasCgroup bool, err error) {
	groups, err := localcluster.Cgroups(c.Local, host)
	for dir, pids := range groups {
		if filepath.Base(dir) == "pods-sites" {
			if len(pids) > 0 {
				pid = pids[0]
			}
			return pid, true, err
		}
	}
	return 0, false, err
}
