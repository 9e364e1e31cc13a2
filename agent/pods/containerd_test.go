package pods_test

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods"
)

// The expected values are those of the kubelet with containerd 2 and runc.
func TestAContainerSeesWhatItWouldUnderContainerd(t *testing.T) {
	t.Parallel()
	n := newNode(t, func(c *pods.Config) { c.ClusterDomain = "cluster.local" })
	terminal := container("terminal", "env", "TERM")
	terminal.TTY = true
	mounts := container("mounts", "cat", "/proc/self/mounts")
	mounts.SecurityContext = &corev1.SecurityContext{ReadOnlyRootFilesystem: new(true)}
	pod := newPod("web", terminal, mounts,
		container("env", "env", "HOSTNAME", "TERM"),
		container("process", "cat", "/proc/self/status"),
		container("score", "cat", "/proc/self/oom_score_adj"),
		container("network", "cat", "/proc/sys/net/ipv4/ip_unprivileged_port_start", "/proc/sys/net/ipv4/ping_group_range", "/etc/hostname"))
	pod.Spec.Subdomain = "shop"
	pod.Spec.SetHostnameAsFQDN = new(true)
	n.api.create(pod)
	n.waitPhase("web", corev1.PodSucceeded)

	const fqdn = "web.shop.default.svc.cluster.local"
	for name, parts := range map[string][]string{
		"terminal": {"xterm"},
		"env":      {fqdn},
		"process":  {"Umask:\t0022\n", "Groups:\t0 \n", "CapInh:\t0000000000000000\n", "CapEff:\t00000000a80425fb\n", "CapAmb:\t0000000000000000\n"},
		"score":    {"1000\n"},
		"network":  {"0\n0\t2147483647\n" + fqdn + "\n"},
	} {
		for _, part := range parts {
			if got := n.log("web", name); !strings.Contains(got, part) {
				t.Errorf("%s printed %q, which lacks %q", name, got, part)
			}
		}
	}
	if got := n.log("web", "env"); strings.Contains(got, "xterm") {
		t.Errorf("a container without a terminal has %q", got)
	}

	access := map[string]string{}
	for line := range strings.Lines(n.log("web", "mounts")) {
		fields := strings.Fields(line)
		access[fields[1]], _, _ = strings.Cut(fields[3], ",")
	}
	for path, want := range map[string]string{
		"/": "ro", "/etc/hosts": "rw", "/etc/hostname": "ro", "/etc/resolv.conf": "ro", "/run": "",
		"/proc": "rw", "/proc/sys": "ro", "/sys": "ro", "/sys/firmware": "ro",
		"/dev": "rw", "/dev/pts": "rw", "/dev/shm": "rw", "/dev/mqueue": "rw", "/dev/termination-log": "rw",
	} {
		if access[path] != want {
			t.Errorf("%s is mounted %q, want %q", path, access[path], want)
		}
	}
}
