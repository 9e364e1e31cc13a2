package client_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/holt-project/holt/internal/testkit"
)

// No driver has the major number 240, which is for experiments. So opening a device that the cgroup allows fails in another way.
func TestDeviceRules(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	c := p.container("user", "sleep")
	linux := c.Spec.Linux
	linux.Devices = []specs.LinuxDevice{{Path: "/dev/given", Type: "b", Major: 240, Minor: 1}, {Path: "/dev/other", Type: "b", Major: 240, Minor: 2}}
	linux.Resources.Devices = []specs.LinuxDeviceCgroup{{Access: "rwm"}, {Allow: true, Type: "b", Major: new(int64(240)), Minor: new(int64(1)), Access: "r"}}
	p.run(c)
	const want = "/dev/given read: no such device or address write: operation not permitted\n" +
		"/dev/other read: operation not permitted write: operation not permitted\n"
	for _, when := range []string{"at first", "after a resize"} {
		_, out, _ := p.exec(c.ID, "open", "/dev/given", "/dev/other")
		if diff := cmp.Diff(want, out); diff != "" {
			t.Errorf("%s: %s", when, diff)
		}
		testkit.Must(t, p.Update(timeout(t), c.ID, specs.LinuxResources{}))
	}
}
