package volume

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/testkit"
)

func TestATmpfsStaysOutOfSwapIfTheKernelCan(t *testing.T) {
	testkit.RequireRoot(t)
	control := t.TempDir()
	dir := t.TempDir()
	defer unix.Unmount(control, unix.MNT_DETACH)
	defer unix.Unmount(dir, unix.MNT_DETACH)
	can := unix.Mount("tmpfs", control, "tmpfs", 0, "noswap") == nil
	if err := memory(dir); err != nil {
		t.Fatal(err)
	}
	found, err := mountinfo.GetMounts(mountinfo.SingleEntryFilter(dir))
	if err != nil || len(found) != 1 {
		t.Fatalf("mounts %v: %v", found, err)
	}
	if strings.Contains(found[0].VFSOptions, "noswap") != can {
		t.Errorf("options %s; the kernel has noswap: %t", found[0].VFSOptions, can)
	}
}

func TestAnOldKernelIsAskedForNoSwapOnce(t *testing.T) {
	var refused atomic.Bool
	var tried []string
	mount := func(options string) error {
		tried = append(tried, options)
		if options != "good" {
			return unix.EINVAL
		}
		return nil
	}
	for _, options := range []string{"bad", "good", "good"} {
		if err := withNoSwap(mount, options, &refused); (err == nil) != (options == "good") {
			t.Errorf("%s: %v", options, err)
		}
	}
	if got := strings.Join(tried, " "); got != "bad,noswap bad good,noswap good good" {
		t.Errorf("tried %s", got)
	}
}
