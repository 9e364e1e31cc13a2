package agent

import (
	"path"

	"github.com/holt-project/holt/agent/nodepaths"
)

// localHostCgroups matches the --cgroup-root that holt up gives to its hosts, in every release.
const localHostCgroups = "/holt/*/*/pods"

// openPaths settles the folders that drivers and log collectors know.
func (c *Config) openPaths() error {
	local, err := path.Match(localHostCgroups, c.CgroupRoot)
	c.paths = nodepaths.Paths{Kubelet: c.KubeletDir, Logs: c.LogDir, Redirect: local}.OrBelow(c.DataDir)
	return err
}
