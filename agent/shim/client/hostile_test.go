package client_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/holt-project/holt/agent/shim/protocol"
)

// An image decides what is at /proc, /dev and where volumes go. A link there must lead nowhere but within the container
// (CVE-2021-30465, CVE-2026-41579).
func TestLinksOfAnImageLeadNowhere(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"proc", "dev", "volume"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPod(t)
			host := t.TempDir()
			volume := t.TempDir()
			if err := os.RemoveAll(filepath.Join(p.rootfs, name)); err != nil {
				t.Fatal(err)
			}
			if err := os.Symlink(host, filepath.Join(p.rootfs, name)); err != nil {
				t.Fatal(err)
			}
			c := p.container("a", "say", "0")
			c.Spec.Mounts = append(c.Spec.Mounts,
				specs.Mount{Destination: "/volume", Type: "bind", Source: volume, Options: []string{"rbind", "rw"}})
			c.Spec.Process.Args = []string{"/inside", "touch", "/" + name + "/file"}
			if err := p.Create(timeout(t), c); err == nil { // refused, or harmless
				if err := p.Shim.Start(timeout(t), "a"); err != nil {
					t.Fatal(err)
				}
				p.waitFor("a", func(s protocol.ContainerStatus) bool { return s.Status == protocol.Exited })
			}
			if left, err := os.ReadDir(host); err != nil || len(left) > 0 {
				t.Errorf("the machine's folder has %v, %v", left, err)
			}
		})
	}
}

// A working directory may name a descriptor that the runtime has open, by which the machine could be reached
// (CVE-2024-21626).
func TestAWorkingDirectoryIsWithinTheContainer(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("the machine's\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	for fd := 3; fd < 24; fd++ {
		c := p.container(fmt.Sprintf("fd-%d", fd), "owned", strings.Repeat("../", 30)+secret)
		c.Spec.Process.Cwd = fmt.Sprintf("/proc/self/fd/%d", fd)
		if err := p.Create(timeout(t), c); err != nil {
			continue
		}
		if err := p.Shim.Start(timeout(t), c.ID); err != nil {
			continue
		}
		ended := p.waitFor(c.ID, func(s protocol.ContainerStatus) bool { return s.Status == protocol.Exited })
		if said := strings.Join(p.lines(c), "\n"); ended.ExitCode == 0 || strings.Contains(said, "machine's") {
			t.Errorf("descriptor %d leads out: %s", fd, said)
		}
	}
}
