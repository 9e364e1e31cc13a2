package client_test

import (
	"os"
	"slices"
	"testing"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/protocol"
)

func TestEveryUserMayListenOnLowPortsAndPing(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		users   *protocol.Users
		sysctls map[string]string
		want    string
	}{
		"by default":          {want: "listen true ping true"},
		"in a user namespace": {users: &protocol.Users{First: 0x70000000, Count: 1 << 16}, want: "listen true ping true"},
		"unless the pod forbids it": {
			sysctls: map[string]string{"net.ipv4.ip_unprivileged_port_start": "1024", "net.ipv4.ping_group_range": "1 0"},
			want:    "listen false ping false",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPod(t, func(pod *protocol.Pod) {
				pod.Users = test.users
				pod.Sysctls = test.sysctls
			})
			if u := test.users; u != nil {
				if err := os.Lchown(p.rootfs, int(u.First), int(u.First)); err != nil {
					t.Fatal(err)
				}
			}
			c := p.container("a", "unprivileged")
			c.Spec.Process.User = specs.User{UID: 65532, GID: 65532}
			p.runToEnd(c)
			if got := p.lines(c); !slices.Equal(got, []string{"stdout F " + test.want}) {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}

// A shell cannot trap a signal that was ignored at its start, and Ctrl-C would not end its commands.
func TestContainersDoNotInheritIgnoredSignals(t *testing.T) {
	t.Parallel()
	p := newPod(t, func(pod *protocol.Pod) { pod.SharePID = true })
	state, err := p.State(timeout(t))
	if err != nil {
		t.Fatal(err)
	}
	for _, signal := range []unix.Signal{unix.SIGHUP, unix.SIGINT, unix.SIGPIPE} { // the shim itself survives them
		if err := unix.Kill(state.ShimPID, signal); err != nil {
			t.Fatal(err)
		}
	}
	c := p.container("a", "ignored")
	p.runToEnd(c)
	if got := p.lines(c); !slices.Equal(got, []string{"stdout F SIGHUP false SIGINT false"}) {
		t.Errorf("ignored: %q", got)
	}
}
