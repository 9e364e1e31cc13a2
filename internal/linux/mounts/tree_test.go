package mounts_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/mounts"
	"github.com/holt-project/holt/internal/linux/mounts/mountstest"
	"github.com/holt-project/holt/internal/testkit"
)

func TestDetachAll(t *testing.T) {
	testkit.RequireRoot(t)
	dir := t.TempDir()
	outside := t.TempDir()
	folder := func(path string) string {
		testkit.Must(t, os.MkdirAll(path, 0o700))
		return path
	}
	bind := func(from, to string) {
		testkit.Must(t, unix.Mount(from, to, "", unix.MS_BIND, ""))
		t.Cleanup(func() { _ = unix.Unmount(to, unix.MNT_DETACH) })
	}
	kept := folder(outside + "/kept")
	bind(folder(outside+"/source"), kept)

	bind(outside, folder(dir+"/covered/hidden"))
	bind(outside, dir+"/covered")
	bind(outside, dir+"/covered")
	testkit.Must(t, os.WriteFile(dir+"/file", nil, 0o600))
	bind("/dev/null", dir+"/file")
	mountstest.Hang(t, folder(dir+"/a/b/hangs"))
	testkit.Must(t, os.Symlink(outside, dir+"/link"))
	testkit.Must(t, unix.Mkfifo(dir+"/fifo", 0o600))
	root, err := os.OpenRoot(dir)
	testkit.Must(t, err)
	defer root.Close()
	testkit.Must(t, root.MkdirAll(strings.Repeat(strings.Repeat("d", 200)+"/", 25)+"deeper than PATH_MAX", 0o700))
	bind(outside, dir)

	for _, path := range []string{dir, dir, filepath.Join(dir, "missing"), filepath.Join(dir, "missing", "too")} {
		testkit.Must(t, mounts.DetachAll(t.Context(), path))
	}
	left, err := mountinfo.GetMounts(mountinfo.PrefixFilter(dir))
	testkit.Must(t, err)
	for _, m := range left {
		t.Errorf("%s is still mounted", m.Mountpoint)
	}
	if !mounts.At(kept) {
		t.Error("a mount behind a link was removed")
	}
}
