package agent

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/holt-project/holt/agent/nodepaths"
)

// validateDirs rejects a configuration in which two flags point to the same directory. Each of these directories gets its
// own subdirectory named pods, so they would collide.
func (c *Config) validateDirs() error {
	flags := map[string]string{filepath.Clean(c.DataDir): "--data-dir", filepath.Clean(c.RunDir): "--run-dir"}
	for _, f := range nodepaths.Directories() {
		dir := filepath.Clean(f.Of(c.wantedPaths().OrBelow(c.DataDir)))
		if other := flags[dir]; other != "" {
			return fmt.Errorf("--%s and %s are both set to %s: use a separate directory for each", f.Flag, other, dir)
		}
		flags[dir] = "--" + f.Flag
	}
	return nil
}

func (c *Config) wantedPaths() nodepaths.Paths {
	return nodepaths.Paths{Kubelet: c.KubeletDir, Logs: c.LogDir}.ForCgroup(c.CgroupRoot)
}

// openPaths chooses and creates the directories in which drivers and log collectors expect the node's files.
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
	sandboxes, err := os.ReadDir(filepath.Join(c.RunDir, "pods"))
	if err != nil && !errors.Is(err, os.ErrNotExist) { // the directory is missing after a boot
		return fmt.Errorf("look for running pods: %w", err)
	}
	c.paths, err = nodepaths.Open(wanted, dataDir, len(sandboxes) > 0, c.Log)
	return err
}
