package oci_test

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"
	"github.com/opencontainers/runtime-spec/specs-go"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods/oci"
)

// specFor makes the configuration of a container with a security context, as a change of the usual one.
func specFor(t *testing.T, sc *corev1.SecurityContext, change func(*oci.Container)) (*specs.Spec, error) {
	t.Helper()
	pod := &corev1.Pod{}
	c := corev1.Container{Command: []string{"c"}, SecurityContext: sc}
	env, err := oci.Env(t.Context(), pod, &c, oci.Surroundings{}, objects{})
	if err != nil {
		t.Fatal(err)
	}
	all := oci.Container{Pod: pod, Container: &c, Image: ociv1.ImageConfig{}, Rootfs: "/rootfs", Env: env, Capabilities: 1<<41 - 1}
	change(&all)
	return oci.Spec(all)
}

func TestTheNodesOwnSeccompProfiles(t *testing.T) {
	folder := t.TempDir()
	outside := filepath.Join(t.TempDir(), "outside.json")
	for path, text := range map[string]string{
		filepath.Join(folder, "ok.json"): `{"defaultAction": "SCMP_ACT_LOG"}`, outside: `{"defaultAction": "SCMP_ACT_LOG"}`,
		filepath.Join(folder, "empty.json"): `{}`, filepath.Join(folder, "broken.json"): `{`,
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(outside, filepath.Join(folder, "link.json")); err != nil {
		t.Fatal(err)
	}
	for name, ok := range map[string]bool{
		"ok.json": true, "none.json": false, "empty.json": false, "broken.json": false, "link.json": false, "": false,
		"../" + filepath.Base(folder) + "/ok.json": false, outside: false, ".": false,
	} {
		sc := &corev1.SecurityContext{SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeLocalhost, LocalhostProfile: &name}}
		spec, err := specFor(t, sc, func(c *oci.Container) { c.Profiles = folder })
		if (err == nil) != ok {
			t.Errorf("%q: %v", name, err)
		}
		if ok && spec.Linux.Seccomp.DefaultAction != specs.ActLog {
			t.Errorf("%q: %+v", name, spec.Linux.Seccomp)
		}
	}
}

func TestAppArmor(t *testing.T) {
	loaded := oci.AppArmor{Enabled: true, Loaded: func() (io.ReadCloser, error) {
		return io.NopCloser(strings.NewReader("holt-default (enforce)\nmy own (complain)\n")), nil
	}}
	asked := func(kind corev1.AppArmorProfileType, name string) *corev1.SecurityContext {
		return &corev1.SecurityContext{AppArmorProfile: &corev1.AppArmorProfile{Type: kind, LocalhostProfile: &name}}
	}
	for _, c := range []struct {
		sc   *corev1.SecurityContext
		want string
		ok   bool
	}{
		{nil, "", true},
		{asked(corev1.AppArmorProfileTypeUnconfined, ""), "", true},
		{asked(corev1.AppArmorProfileTypeRuntimeDefault, ""), "holt-default", true},
		{asked(corev1.AppArmorProfileTypeLocalhost, "my own"), "my own", true},
		{asked(corev1.AppArmorProfileTypeLocalhost, "my"), "", false},
		{asked(corev1.AppArmorProfileTypeLocalhost, " "), "", false},
	} {
		spec, err := specFor(t, c.sc, func(all *oci.Container) { all.AppArmor = loaded })
		if (err == nil) != c.ok || c.ok && spec.Process.ApparmorProfile != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
	confined := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{SecurityContext: asked(corev1.AppArmorProfileTypeRuntimeDefault, "")}}}}
	if why := loaded.RejectionMessage(confined); why != "" {
		t.Errorf("a kernel with AppArmor refuses: %s", why)
	}
	if why := (oci.AppArmor{}).RejectionMessage(confined); why != "Cannot enforce AppArmor: AppArmor is not enabled on the host" {
		t.Errorf("a kernel without: %q", why)
	}
	if why := (oci.AppArmor{}).RejectionMessage(&corev1.Pod{}); why != "" {
		t.Errorf("a pod that asks for nothing is refused: %s", why)
	}
}

func TestSysctls(t *testing.T) {
	for _, bad := range []string{"kernel.pid_max", "vm.*", "kernel.*", "*", "fs.file-max"} {
		if _, err := oci.NewSysctls([]string{bad}); err == nil {
			t.Errorf("%s may be allowed", bad)
		}
	}
	allowed, err := oci.NewSysctls([]string{"kernel.msg*", "net.core.somaxconn", "net/ipv4/conf/eth0.1/*"})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name              string
		hostNet, hostIPC  bool
		plainly, ifAllows string
	}{
		{name: "kernel.shm_rmid_forced"},
		{name: "net/ipv4/tcp_syncookies"},
		{name: "kernel.shm_rmid_forced", hostIPC: true, plainly: `forbidden sysctl: "kernel.shm_rmid_forced" not allowed with host IPC enabled`},
		{name: "net.ipv4.ip_local_port_range", hostNet: true, plainly: `forbidden sysctl: "net.ipv4.ip_local_port_range" not allowed with host Net enabled`},
		{name: "kernel.msgmax", plainly: `forbidden sysctl: "kernel.msgmax" not allowlisted`, ifAllows: "yes"},
		{name: "net.core.somaxconn", plainly: `forbidden sysctl: "net.core.somaxconn" not allowlisted`, ifAllows: "yes"},
		{name: "net.ipv4.conf.eth0/1.arp_filter", plainly: `forbidden sysctl: "net.ipv4.conf.eth0/1.arp_filter" not allowlisted`, ifAllows: "yes"},
		{name: "kernel.pid_max", plainly: `forbidden sysctl: "kernel.pid_max" not allowlisted`},
	} {
		pod := &corev1.Pod{Spec: corev1.PodSpec{HostNetwork: c.hostNet, HostIPC: c.hostIPC,
			SecurityContext: &corev1.PodSecurityContext{Sysctls: []corev1.Sysctl{{Name: c.name, Value: "1"}}}}}
		if got := (oci.Sysctls{}).RejectionMessage(pod); got != c.plainly {
			t.Errorf("%s: %q, want %q", c.name, got, c.plainly)
		}
		want := c.plainly
		if c.ifAllows != "" {
			want = ""
		}
		if got := allowed.RejectionMessage(pod); got != want {
			t.Errorf("%s, allowed: %q, want %q", c.name, got, want)
		}
	}
}

func TestWithoutSeccompOnlyTheDefaultIsDropped(t *testing.T) {
	for kind, starts := range map[corev1.SeccompProfileType]bool{"": true, "Unconfined": true, "RuntimeDefault": false, "Localhost": false} {
		sc := &corev1.SecurityContext{}
		if kind != "" {
			sc.SeccompProfile = &corev1.SeccompProfile{Type: kind}
		}
		spec, err := specFor(t, sc, func(c *oci.Container) { c.NoSeccomp = os.ErrInvalid })
		if starts && (err != nil || spec.Linux.Seccomp != nil) || !starts && err != os.ErrInvalid {
			t.Errorf("profile %q: starts should be %t, without a filter; the error is %v", kind, starts, err)
		}
	}
}
