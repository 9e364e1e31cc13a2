package nodepaths_test

import (
	"testing"

	"github.com/holt-project/holt/agent/nodepaths"
)

func TestOnlyALocalHostLeavesTheUsualFolders(t *testing.T) {
	usual := nodepaths.Paths{Kubelet: nodepaths.DefaultKubelet, Logs: "/mine"}
	for root, want := range map[string]nodepaths.Paths{
		"/holt/pods": usual, "/system/holt/pods": usual, "/holt/default/agent-1/pods": {Logs: "/mine", Redirect: true},
	} {
		if got := usual.ForCgroup(root); got != want {
			t.Errorf("the cgroup root %s gives %+v, want %+v", root, got, want)
		}
	}
}

func TestRedirect(t *testing.T) {
	moved := nodepaths.Paths{Kubelet: "/h/kubelet", Logs: "/h/log"}
	local := moved
	local.Redirect = true
	for _, c := range []struct{ named, real, back string }{
		{"/var/lib/kubelet", "/h/kubelet", "/var/lib/kubelet"},
		{"/var/lib//kubelet/plugins/x/", "/h/kubelet/plugins/x", "/var/lib/kubelet/plugins/x"},
		{"/var/log/pods", "/h/log/pods", "/var/log/pods"},
		{"/etc/cdi/a.json", "/h/kubelet/cdi/etc/a.json", "/etc/cdi/a.json"},
		{"/run/cdi", "/h/kubelet/cdi/run", "/var/run/cdi"},
		{"/var/logs", "/var/logs", "/var/logs"},
		{"/var/log/../lib", "/var/log/../lib", "/var/log/../lib"},
		{"/var", "/var", "/var"},
		{"", "", ""},
	} {
		if got := local.OnMachine(c.named); got != c.real {
			t.Errorf("OnMachine(%q) = %q, want %q", c.named, got, c.real)
		}
		if got := local.ForPods(c.real); got != c.back {
			t.Errorf("ForPods(%q) = %q, want %q", c.real, got, c.back)
		}
		if moved.OnMachine(c.named) != c.named || moved.ForPods(c.real) != c.real {
			t.Errorf("%q is translated without Redirect", c.named)
		}
	}
}
