package pods

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/linux/dirtree"
)

// forgetLastBoot removes the pods' files from the run directory if the machine has rebooted since they were written. This
// matters when that directory is on a disk: the processes that the files describe are gone, and unsynced files may be torn.
func forgetLastBoot(runDir string) error {
	bootID, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return err
	}
	file := filepath.Join(runDir, "boot")
	lastBootID, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if string(lastBootID) == string(bootID) {
		return nil // without a write, because the disk may be full
	}
	if err == nil {
		if err := dirtree.RemoveAll(filepath.Join(runDir, "pods")); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(runDir, 0o700); err != nil {
		return err
	}
	return datadir.Put(file, bootID)
}
