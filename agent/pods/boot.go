package pods

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/holt-project/holt/internal/linux/datadir"
)

// forgetLastBoot empties the run folder if the machine has booted since it was used, where that folder is on a disk: nothing
// of it lives any more, and what had not reached the disk may be torn.
func forgetLastBoot(runDir string) error {
	now, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return err
	}
	file := filepath.Join(runDir, "boot")
	before, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	} else if err == nil && string(before) != string(now) {
		err = os.RemoveAll(filepath.Join(runDir, "pods"))
	}
	if err != nil {
		return err
	}
	if err := os.MkdirAll(runDir, 0o700); err != nil {
		return err
	}
	return datadir.Put(file, now)
}
