package client_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/protocol"
)

// Root of a pod with users of its own is nobody on the machine, and owns there what the machine's root does in what is
// mounted from it.
func TestAPodHasUsersOfItsOwn(t *testing.T) {
	t.Parallel()
	for _, share := range []bool{false, true} {
		t.Run(fmt.Sprintf("shared processes %t", share), func(t *testing.T) {
			t.Parallel()
			users := &protocol.Users{First: 1 << 20, Count: 1 << 16}
			p := newPod(t, func(pod *protocol.Pod) {
				pod.Users = users
				pod.SharePID = share
			})
			if err := os.Lchown(p.rootfs, int(users.First), int(users.First)); err != nil {
				t.Fatal(err)
			}
			secret := filepath.Join(t.TempDir(), "secret")
			if err := os.WriteFile(secret, []byte("for root\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			c := p.container("a", "sleep")
			c.Spec.Mounts = append(c.Spec.Mounts,
				specs.Mount{Destination: "/sys", Type: "sysfs", Source: "sysfs", Options: []string{"nosuid", "noexec", "nodev", "ro"}},
				specs.Mount{Destination: "/secret", Type: "bind", Source: secret, Options: []string{"rbind", "rw"}})
			p.run(c)
			p.waitLine(c, "stdout F ready")
			code, out, errs := p.exec("a", "owned", "/secret")
			if diff := cmp.Diff([]any{0, "root for root\n", ""}, []any{code, out, errs}); diff != "" {
				t.Error(diff)
			}
			state, err := p.State(timeout(t))
			if err != nil {
				t.Fatal(err)
			}
			status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", state.Containers[0].PID))
			if want := fmt.Sprintf("Uid:\t%d\t", users.First); err != nil || !strings.Contains(string(status), want) {
				t.Errorf("%q is not in %s, %v", want, status, err)
			}
			if err := p.Signal(timeout(t), "a", int(unix.SIGTERM)); err != nil {
				t.Fatal(err)
			}
			p.waitFor("a", func(s protocol.ContainerStatus) bool { return s.Status == protocol.Exited })
			if err := p.Remove(timeout(t), "a"); err != nil {
				t.Fatal(err)
			}
			if err := p.Shutdown(timeout(t)); err != nil {
				t.Fatal(err)
			}
			p.wantNothingLeft()
		})
	}
}

func TestUsersOfItsOwnGoWithNoneOfTheHostsNamespaces(t *testing.T) {
	pod := protocol.Pod{UID: "u", CgroupParent: "/x", HostNetwork: true, Users: &protocol.Users{First: 1 << 20, Count: 1 << 16}}
	if err := pod.Validate(); err == nil {
		t.Error("it was accepted")
	}
}
