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

// DefaultAppArmor is the name of the AppArmor profile that stands for RuntimeDefault. The node's administrator loads
// it: only the kernel's own tools can.
const DefaultAppArmor = "holt-default"

// seccomp is the runtime's profile, unless the container or its pod says otherwise. folder has the Localhost ones.
// If seccomp is unavailable, the default is no profile, as under a kubelet. A profile that was asked for is never dropped.
func seccomp(pod *corev1.Pod, sc *corev1.SecurityContext, caps []string, folder string, unavailable error) (*specs.LinuxSeccomp, error) {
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
		return nil, fmt.Errorf("seccomp profile of type %q is not known", asked.Type)
	case asked.LocalhostProfile == nil || *asked.LocalhostProfile == "":
		//lint:ignore ST1005 Kubernetes' words
		return nil, errors.New("localhostProfile must be set if seccompProfile type is Localhost.")
	}
	return localSeccomp(folder, *asked.LocalhostProfile)
}

// localSeccomp reads a profile in the form of the OCI runtime spec. No name and no link leads out of the folder.
func localSeccomp(folder, name string) (*specs.LinuxSeccomp, error) {
	failed := func(err error) error { return fmt.Errorf("seccomp profile %q of the node: %w", name, err) }
	if !filepath.IsLocal(name) {
		return nil, failed(errors.New("it is not a path below the node's folder of profiles"))
	}
	root, err := os.OpenRoot(folder)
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
		return nil, failed(errors.Join(err, fmt.Errorf("it is not a file of at most %d bytes", maxProfile)))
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

// AppArmor is what the kernel has of it. Its zero value stands for a kernel without.
type AppArmor struct {
	// Enabled says whether the kernel enforces profiles.
	Enabled bool
	// Loaded opens the kernel's list of profiles: a name and, in brackets, a mode on each line.
	Loaded func() (io.ReadCloser, error)
}

// NodeAppArmor is this node's.
func NodeAppArmor() AppArmor {
	text, err := os.ReadFile("/sys/module/apparmor/parameters/enabled")
	return AppArmor{Enabled: err == nil && strings.HasPrefix(string(text), "Y"), Loaded: func() (io.ReadCloser, error) {
		return os.Open("/sys/kernel/security/apparmor/profiles")
	}}
}

// Refuse says why a pod cannot be confined as it asks to be, or nothing.
func (a AppArmor) Refuse(pod *corev1.Pod) string {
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

// profile is the name of the profile of a container; empty for none.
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
		return "", fmt.Errorf("AppArmor's profiles: %w", err)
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
