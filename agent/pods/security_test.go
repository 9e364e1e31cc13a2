package pods_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/internal/testkit"
)

func TestGroupsOfAContainer(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	user := int64(1000)
	group := int64(2000)
	strict := corev1.SupplementalGroupsPolicyStrict
	pod := newPod("groups", container("main", "status", "Uid", "Gid", "Groups"))
	pod.Spec.SecurityContext = &corev1.PodSecurityContext{RunAsUser: &user, RunAsGroup: &group, SupplementalGroups: []int64{3000},
		FSGroup: &user, SupplementalGroupsPolicy: &strict}
	n.api.create(pod)
	done := n.waitPhase("groups", corev1.PodSucceeded)
	got := strings.Fields(n.log("groups", "main"))
	want := strings.Fields("Uid=1000 1000 1000 1000 Gid=2000 2000 2000 2000 Groups=1000 2000 3000")
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	as := done.Status.ContainerStatuses[0].User
	if as == nil || as.Linux == nil || as.Linux.UID != 1000 || as.Linux.GID != 2000 || !slices.Equal(as.Linux.SupplementalGroups, []int64{1000, 2000, 3000}) {
		t.Errorf("told: %+v", as)
	}
}

func TestKernelParametersOfAPod(t *testing.T) {
	t.Parallel()
	n := newNode(t, func(c *pods.Config) {
		var err error
		if c.Sysctls, err = oci.NewSysctls([]string{"net.core.somaxconn"}); err != nil {
			t.Fatal(err)
		}
	})
	with := func(name string, sysctls ...corev1.Sysctl) {
		pod := newPod(name, container("main", "cat", "/proc/sys/kernel/shm_rmid_forced", "/proc/sys/net/core/somaxconn"))
		pod.Spec.SecurityContext = &corev1.PodSecurityContext{Sysctls: sysctls}
		n.api.create(pod)
	}
	with("set", corev1.Sysctl{Name: "kernel.shm_rmid_forced", Value: "1"}, corev1.Sysctl{Name: "net/core/somaxconn", Value: "1234"})
	with("refused", corev1.Sysctl{Name: "kernel.msgmax", Value: "1"})
	n.waitPhase("set", corev1.PodSucceeded)
	if got := n.log("set", "main"); got != "1\n1234\n" {
		t.Errorf("it saw %q", got)
	}
	refused := n.waitPhase("refused", corev1.PodFailed)
	if s := refused.Status; s.Reason != "SysctlForbidden" || s.Message != `Pod was rejected: forbidden sysctl: "kernel.msgmax" not allowlisted` {
		t.Errorf("refused: %+v", s)
	}
	if !n.api.hasEvent("SysctlForbidden") {
		t.Errorf("events: %v", n.api.eventList())
	}
}

func TestSeccompProfiles(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	folder := filepath.Join(n.cfg.DataDir, "seccomp")
	if err := os.MkdirAll(folder, 0o755); err != nil {
		t.Fatal(err)
	}
	profile := `{"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [{"names": ["mkdir", "mkdirat"], "action": "SCMP_ACT_ERRNO", "errnoRet": 16}]}`
	if err := os.WriteFile(filepath.Join(folder, "nodirs.json"), []byte(profile), 0o644); err != nil {
		t.Fatal(err)
	}
	confined := func(name string, kind corev1.SeccompProfileType, file *string) corev1.Container {
		c := container(name, "mkdir", "/tmp/new")
		c.SecurityContext = &corev1.SecurityContext{SeccompProfile: &corev1.SeccompProfile{Type: kind, LocalhostProfile: file}}
		return c
	}
	own := "nodirs.json"
	none := "none.json"
	n.api.create(newPod("profiles", confined("unconfined", corev1.SeccompProfileTypeUnconfined, nil), confined("own", corev1.SeccompProfileTypeLocalhost, &own)))
	n.api.create(newPod("missing", confined("main", corev1.SeccompProfileTypeLocalhost, &none)))
	n.waitPhase("profiles", corev1.PodSucceeded)
	if got := n.log("profiles", "unconfined"); got != "ok\n" {
		t.Errorf("unconfined: %q", got)
	}
	if got := n.log("profiles", "own"); !strings.Contains(got, "device or resource busy") {
		t.Errorf("with a profile of the node: %q", got)
	}
	n.waitPod("missing", "refused", func(p *corev1.Pod) bool {
		s := p.Status.ContainerStatuses
		return len(s) == 1 && s[0].State.Waiting != nil && s[0].State.Waiting.Reason == "CreateContainerConfigError"
	})
}

func TestAReadOnlyRootFileSystem(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	yes := true
	c := container("main", "mkdir", "/new")
	c.SecurityContext = &corev1.SecurityContext{ReadOnlyRootFilesystem: &yes}
	n.api.create(newPod("readonly", c))
	n.waitPhase("readonly", corev1.PodSucceeded)
	if got := n.log("readonly", "main"); !strings.Contains(got, "read-only file system") {
		t.Errorf("it said %q", got)
	}
}

func TestAppArmorThatTheKernelDoesNotHave(t *testing.T) {
	t.Parallel()
	if oci.NodeAppArmor().Enabled {
		testkit.NotApplicable(t, "this kernel has AppArmor")
	}
	n := newNode(t)
	pod := newPod("confined", container("main", "exit", "0"))
	pod.Spec.SecurityContext = &corev1.PodSecurityContext{AppArmorProfile: &corev1.AppArmorProfile{Type: corev1.AppArmorProfileTypeRuntimeDefault}}
	n.api.create(pod)
	if s := n.waitPhase("confined", corev1.PodFailed).Status; s.Reason != "AppArmor" || !strings.Contains(s.Message, "not enabled on the host") {
		t.Errorf("status %+v", s)
	}
}
