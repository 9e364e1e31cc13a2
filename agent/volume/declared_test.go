package volume_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/internal/testkit"
)

func TestADeclaredVolumeIsACopy(t *testing.T) {
	testkit.RequireRoot(t)
	root := t.TempDir()
	outside := t.TempDir()
	dir := filepath.Join(t.TempDir(), "0")
	data := root + "/data"
	then := time.Unix(1000, 0)
	testkit.Must(t, errors.Join(
		os.Mkdir(data, 0o700), os.WriteFile(data+"/file", []byte("text"), 0o600), os.Link(data+"/file", data+"/hard"),
		os.Symlink(outside, data+"/link"), unix.Mkfifo(data+"/pipe", 0o600), os.Symlink("/data", root+"/alias"),
		os.Chown(data, 1070, 1071), os.Chown(data+"/file", 1005, 1006), unix.Chmod(data+"/file", 0o4750),
		os.Chtimes(data, then, then), os.Chtimes(data+"/file", then, then),
		os.WriteFile(outside+"/file", nil, 0o600), os.MkdirAll(dir+".partial/file", 0o700),
	))
	hasXattrs := unix.Setxattr(data+"/file", "user.note", []byte("x"), 0) == nil
	testkit.Must(t, volume.CopyDeclared(t.Context(), root, "/alias", dir, 1000, true))
	for name, want := range map[string]string{".": "40700 70:71 1000", "hard": "104750 5:6 1000"} {
		var s unix.Stat_t
		testkit.Must(t, unix.Lstat(filepath.Join(dir, name), &s))
		if got := fmt.Sprintf("%o %d:%d %d", s.Mode, s.Uid, s.Gid, s.Mtim.Sec); got != want {
			t.Errorf("%s is %s, want %s", name, got, want)
		}
	}
	if _, err := unix.Getxattr(dir+"/file", "user.note", nil); hasXattrs && err != nil {
		t.Errorf("extended attribute: %v", err)
	}
	if target, err := os.Readlink(dir + "/link"); target != outside {
		t.Errorf("the link leads to %q: %v", target, err)
	}

	testkit.Must(t, os.WriteFile(dir+"/file", []byte("changed"), 0))
	testkit.Must(t, volume.CopyDeclared(t.Context(), root, "/alias", dir, 1000, true))
	if text, err := os.ReadFile(dir + "/hard"); string(text) != "changed" {
		t.Errorf("after a second call the hard link has %q: %v", text, err)
	}

	testkit.Must(t, volume.CopyDeclared(t.Context(), root, "/data/link", dir+"-link", 0, false))
	if entries, err := os.ReadDir(dir + "-link"); err != nil || len(entries) > 0 {
		t.Errorf("copied from outside the image: %v, %v", entries, err)
	}
}
