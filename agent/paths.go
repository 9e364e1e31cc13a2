package agent

import (
	"os"
	"path/filepath"

	"github.com/holt-project/holt/agent/nodepaths"
)

// openPaths settles the folders that drivers and log collectors know.
func (c *Config) openPaths() (err error) {
	wanted, dataDir := nodepaths.Paths{Kubelet: c.KubeletDir, Logs: c.LogDir}, c.DataDir
	for _, dir := range []*string{&wanted.Kubelet, &wanted.Logs, &dataDir} {
		if *dir == "" {
			continue
		}
		if *dir, err = filepath.Abs(*dir); err != nil {
			return err
		}
	}
	sandboxes, _ := os.ReadDir(filepath.Join(c.RunDir, "pods")) // missing after a boot
	c.paths, err = nodepaths.Open(wanted.ForCgroup(c.CgroupRoot), dataDir, len(sandboxes) > 0, c.Log)
	return err
}
