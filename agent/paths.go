package agent

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/holt-project/holt/agent/nodepaths"
)

// validateFolders refuses a folder with two uses, because each use has a folder pods in it.
func (c *Config) validateFolders() error {
	flags := map[string]string{filepath.Clean(c.DataDir): "--data-dir", filepath.Clean(c.RunDir): "--run-dir"}
	for _, f := range nodepaths.Folders() {
		dir := filepath.Clean(f.Of(c.wantedPaths().OrBelow(c.DataDir)))
		if other := flags[dir]; other != "" {
			return fmt.Errorf("--%s and %s are both %s: give each a folder of its own", f.Flag, other, dir)
		}
		flags[dir] = "--" + f.Flag
	}
	return nil
}

func (c *Config) wantedPaths() nodepaths.Paths {
	return nodepaths.Paths{Kubelet: c.KubeletDir, Logs: c.LogDir}.ForCgroup(c.CgroupRoot)
}

// openPaths settles the folders that drivers and log collectors know.
func (c *Config) openPaths() (err error) {
	wanted := c.wantedPaths()
	dataDir := c.DataDir
	for _, dir := range []*string{&wanted.Kubelet, &wanted.Logs, &dataDir} {
		if *dir == "" {
			continue
		}
		if *dir, err = filepath.Abs(*dir); err != nil {
			return err
		}
	}
	sandboxes, _ := os.ReadDir(filepath.Join(c.RunDir, "pods")) // missing after a boot
	c.paths, err = nodepaths.Open(wanted, dataDir, len(sandboxes) > 0, c.Log)
	return err
}
