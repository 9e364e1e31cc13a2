package image_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/internal/testkit"
)

// inNamespace runs a command as root of a user namespace whose users are those from first on. The folder is its
// descriptor 3.
func inNamespace(t *testing.T, first int, folder string, args ...string) *exec.Cmd {
	t.Helper()
	dir, err := os.Open(folder)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dir.Close() })
	users := []syscall.SysProcIDMap{{HostID: first, Size: 1 << 16}}
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir = "/"
	cmd.ExtraFiles = []*os.File{dir}
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER, UidMappings: users, GidMappings: users,
		GidMappingsEnableSetgroups: true, Credential: &syscall.Credential{}}
	return cmd
}

func TestAnImageForOtherUsers(t *testing.T) {
	const first = 0x7000_0000
	s := openStore(t, t.TempDir(), image.Options{})
	img := mustImport(t, s, small(t, "x:1", "one").oci(t))
	holder := inNamespace(t, first, "/", "cat") // until its input ends
	in, err := holder.StdinPipe()
	if err == nil {
		err = holder.Start()
	}
	if err != nil {
		testkit.NotApplicable(t, "no user namespaces here:", err)
	}
	dir := filepath.Join(t.TempDir(), "c")
	rootfs, err := s.Mount(t.Context(), img, dir, image.ForUsers(fmt.Sprintf("/proc/%d/ns/user", holder.Process.Pid), first))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Unmount(dir) })
	in.Close()
	if err := holder.Wait(); err != nil {
		t.Error(err)
	}
	script := `cd /proc/self/fd/3 && mkdir new && echo more >> etc/motd && stat -c %u:%g new etc/motd`
	if out, err := inNamespace(t, first, rootfs, "sh", "-c", script).CombinedOutput(); err != nil || string(out) != "0:0\n0:0\n" {
		t.Errorf("%v: %s", err, out)
	}
	if got := mustRead(t, filepath.Join(rootfs, "etc/motd")); got != "onemore\n" {
		t.Errorf("the file holds %q", got)
	}
	if again := mount(t, s, img); mustRead(t, filepath.Join(again, "etc/motd")) != "one" {
		t.Error("the image has changed")
	}
	if err := s.Unmount(dir); err != nil {
		t.Fatal(err)
	}
}
