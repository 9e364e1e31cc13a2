package oci

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/shim/profile"
)

// maxProfile bounds a seccomp profile, in bytes.
const maxProfile = 1 << 20

// DefaultAppArmor is the name of the AppArmor profile that stands for RuntimeDefault. The node's administrator has to load
// it, because that takes AppArmor's own tools.
const DefaultAppArmor = "holt-default"

// seccomp returns the container's seccomp profile, which is the runtime's default unless the container or its pod asks for
// another. dir holds the Localhost profiles. If seccomp is unavailable, the default is no profile, as under a kubelet, but
// a container that explicitly asks for a profile gets an error.
func seccomp(pod *corev1.Pod, sc *corev1.SecurityContext, caps []string, dir string, unavailable error) (*specs.LinuxSeccomp, error) {
	if privileged(sc) {
		return nil, nil
	}
	var asked *corev1.SeccompProfile
	if pod.Spec.SecurityContext != nil {
		asked = pod.Spec.SecurityContext.SeccompProfile
	}
	if sc != nil && sc.SeccompProfile != nil {
		asked = sc.SeccompProfile
	}
	switch {
	case unavailable != nil && asked == nil:
		return nil, nil
	case unavailable != nil && asked.Type != corev1.SeccompProfileTypeUnconfined:
		return nil, unavailable
	case asked == nil || asked.Type == corev1.SeccompProfileTypeRuntimeDefault:
		return profile.DefaultSeccomp(caps), nil
	case asked.Type == corev1.SeccompProfileTypeUnconfined:
		return nil, nil
	case asked.Type != corev1.SeccompProfileTypeLocalhost:
		return nil, fmt.Errorf("unknown seccomp profile type %q", asked.Type)
	case asked.LocalhostProfile == nil || *asked.LocalhostProfile == "":
		//lint:ignore ST1005 Kubernetes' words
		return nil, errors.New("localhostProfile must be set if seccompProfile type is Localhost.")
	}
	return localSeccomp(dir, *asked.LocalhostProfile)
}

// localSeccomp reads a profile in the form of the OCI runtime spec. Neither the name nor a symlink can lead out of dir.
func localSeccomp(dir, name string) (*specs.LinuxSeccomp, error) {
	failed := func(err error) error { return fmt.Errorf("load seccomp profile %q from the node: %w", name, err) }
	if !filepath.IsLocal(name) {
		return nil, failed(errors.New("the path is outside the node's seccomp profile directory"))
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, failed(err)
	}
	defer root.Close()
	f, err := root.Open(name)
	if err != nil {
		return nil, failed(err)
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() || info.Size() > maxProfile {
		return nil, failed(errors.Join(err, fmt.Errorf("it must be a regular file of at most %d bytes", maxProfile)))
	}
	data, err := io.ReadAll(io.LimitReader(f, maxProfile))
	if err != nil {
		return nil, failed(err)
	}
	out := &specs.LinuxSeccomp{}
	if err := json.Unmarshal(data, out); err != nil {
		return nil, failed(err)
	}
	if out.DefaultAction == "" {
		return nil, failed(errors.New("it has no defaultAction"))
	}
	return out, nil
}

// AppArmor describes the kernel's AppArmor support. The zero value stands for a kernel without it.
type AppArmor struct {
	// Enabled says whether the kernel enforces profiles.
	Enabled bool
	// Loaded opens the kernel's list of profiles: a name and, in brackets, a mode on each line.
	Loaded func() (io.ReadCloser, error)
}

// NodeAppArmor returns the AppArmor support of this node's kernel.
func NodeAppArmor() AppArmor {
	text, err := os.ReadFile("/sys/module/apparmor/parameters/enabled")
	return AppArmor{Enabled: err == nil && strings.HasPrefix(string(text), "Y"), Loaded: func() (io.ReadCloser, error) {
		return os.Open("/sys/kernel/security/apparmor/profiles")
	}}
}

// RejectionMessage explains why the node cannot enforce the pod's AppArmor profiles. It returns "" if it can.
func (a AppArmor) RejectionMessage(pod *corev1.Pod) string {
	if a.Enabled {
		return ""
	}
	for _, asked := range appArmorOf(pod) {
		if asked != nil && asked.Type != corev1.AppArmorProfileTypeUnconfined {
			return "Cannot enforce AppArmor: AppArmor is not enabled on the host"
		}
	}
	return ""
}

// appArmorOf lists what a pod and its containers ask for.
func appArmorOf(pod *corev1.Pod) []*corev1.AppArmorProfile {
	var all []*corev1.AppArmorProfile
	if sc := pod.Spec.SecurityContext; sc != nil {
		all = append(all, sc.AppArmorProfile)
	}
	for _, list := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range list {
			if sc := list[i].SecurityContext; sc != nil {
				all = append(all, sc.AppArmorProfile)
			}
		}
	}
	for i := range pod.Spec.EphemeralContainers {
		if sc := pod.Spec.EphemeralContainers[i].SecurityContext; sc != nil {
			all = append(all, sc.AppArmorProfile)
		}
	}
	return all
}

// profile returns the name of a container's AppArmor profile, or "" for none.
func (a AppArmor) profile(pod *corev1.Pod, sc *corev1.SecurityContext) (string, error) {
	var asked *corev1.AppArmorProfile
	if pod.Spec.SecurityContext != nil {
		asked = pod.Spec.SecurityContext.AppArmorProfile
	}
	if sc != nil && sc.AppArmorProfile != nil {
		asked = sc.AppArmorProfile
	}
	name := ""
	switch {
	case asked == nil || asked.Type == corev1.AppArmorProfileTypeUnconfined || privileged(sc):
		return "", nil
	case !a.Enabled:
		//lint:ignore ST1005 Kubernetes' words
		return "", errors.New("Cannot enforce AppArmor: AppArmor is not enabled on the host")
	case asked.Type == corev1.AppArmorProfileTypeRuntimeDefault:
		name = DefaultAppArmor
	case asked.LocalhostProfile != nil:
		name = *asked.LocalhostProfile
	}
	if strings.TrimSpace(name) == "" {
		//lint:ignore ST1005 Kubernetes' words
		return "", errors.New("localhostProfile must be set if appArmorProfile type is Localhost.")
	}
	list, err := a.Loaded()
	if err != nil {
		return "", fmt.Errorf("list the loaded AppArmor profiles: %w", err)
	}
	defer list.Close()
	lines := bufio.NewScanner(list)
	for lines.Scan() {
		if i := strings.LastIndex(lines.Text(), " ("); i >= 0 && lines.Text()[:i] == name {
			return name, nil
		}
	}
	return "", errors.Join(lines.Err(), fmt.Errorf("AppArmor profile %q is not loaded on the node", name))
}
