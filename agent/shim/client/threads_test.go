package client_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/holt-project/holt/agent/shim/protocol"
	"github.com/holt-project/holt/internal/testkit"
)

// A container that fails before it switches its root has a copy of all of the node's mounts. A thread of the shim that
// stayed in that namespace would keep the volumes of other pods busy.
func TestAShimsMainThreadStaysInTheHostsNamespaces(t *testing.T) {
	t.Parallel()
	// The scheduler decides which goroutine gets the main thread, so a single shim proves little.
	for range 15 {
		p := newPod(t)
		c := p.container("broken", "sleep")
		c.Spec.Mounts = append(c.Spec.Mounts, specs.Mount{Destination: "/data", Type: "no-such-type", Source: "none"})
		if err := p.Create(timeout(t), c); err == nil {
			t.Fatal("a container with an unknown file system was created")
		}

		pid, err := os.ReadFile(filepath.Join(p.launch.Dir, protocol.LockName))
		testkit.Must(t, err)
		shim := "/proc/" + string(pid)
		for _, kind := range []string{"mnt", "net", "ipc", "uts"} {
			if !isHostNamespace(shim + "/ns/" + kind) {
				t.Fatalf("the shim's main thread has left the host's %s namespace", kind)
			}
		}
		testkit.Await(t, "all threads of the shim are in the host's mount namespace", func() bool {
			links, _ := filepath.Glob(shim + "/task/*/ns/mnt") // the pattern is valid
			return len(links) > 0 && !slices.ContainsFunc(links, func(link string) bool { return !isHostNamespace(link) })
		})
	}
}

// isHostNamespace reports whether a link in /proc leads to the test's own namespace of that kind.
func isHostNamespace(link string) bool {
	got, err := os.Readlink(link)
	want, ownErr := os.Readlink("/proc/self/ns/" + filepath.Base(link))
	return err == nil && ownErr == nil && got == want
}
