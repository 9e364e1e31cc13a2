package pods

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
)

// volumeMounts returns the mounts of a container's volumes. volumes maps each volume's name to its path on the node.
func (p *podFiles) volumeMounts(ctx context.Context, pod *corev1.Pod, c *corev1.Container, volumes map[string]string,
	env *oci.Variables) ([]specs.Mount, error) {
	var out []specs.Mount
	for _, i := range mountOrder(pod, c) {
		m := &c.VolumeMounts[i]
		source, ok := volumes[m.Name]
		if !ok {
			return nil, fmt.Errorf("volume %q is not defined in the pod", m.Name)
		}
		if volume.IsDevice(source) {
			return nil, fmt.Errorf("volume %q is in volumeMounts, but its PVC has volumeMode Block", m.Name)
		}
		// An earlier release may have stored such a pod.
		wantsRecursive := m.RecursiveReadOnly != nil && *m.RecursiveReadOnly != corev1.RecursiveReadOnlyDisabled
		if wantsRecursive && !m.ReadOnly && !readOnlyVolume(pod, m.Name) {
			return nil, fmt.Errorf("volume %q requested recursive read-only mode, but it is not read-only: set readOnly, or remove recursiveReadOnly", m.Name)
		}
		sub, err := subPathOf(m, env)
		if err != nil {
			return nil, err
		}
		if sub != "" {
			at := filepath.Join(p.subPaths(), m.Name, c.Name, strconv.Itoa(i))
			bind := volume.SubPath
			if isImageVolume(pod, m.Name) {
				bind = volume.ImageSubPath
			}
			if err := bind(ctx, source, sub, at); err != nil {
				return nil, fmt.Errorf("failed to prepare subPath for volumeMount %q of container %q: %w", m.Name, c.Name, err)
			}
			source = at
		}
		target := m.MountPath
		if !filepath.IsAbs(target) {
			target = "/" + target
		}
		options := []string{"rbind", access(m, readOnlyVolume(pod, m.Name)), propagation(m)}
		if v := findVolume(pod, m.Name); v != nil && volume.External(v) { // with rw, runc would clear ro, nosuid and noexec
			options = slices.DeleteFunc(options, func(o string) bool { return o == "rw" })
		}
		out = append(out, specs.Mount{Destination: target, Type: "bind", Source: source, Options: options})
	}
	return out, nil
}

// mountOrder returns the indexes of a container's mounts, with each directory before the mounts inside it. The volumes that stand
// in for an image's VOLUME come first, so that they never hide another.
func mountOrder(pod *corev1.Pod, c *corev1.Container) []int {
	var imageVolumes, others []int
	for i, m := range c.VolumeMounts {
		if composepod.IsImageVolume(pod.Annotations, m.Name) {
			imageVolumes = append(imageVolumes, i)
		} else {
			others = append(others, i)
		}
	}
	byPath := func(a, b int) int {
		return strings.Compare(filepath.Clean(c.VolumeMounts[a].MountPath), filepath.Clean(c.VolumeMounts[b].MountPath))
	}
	slices.SortStableFunc(imageVolumes, byPath)
	slices.SortStableFunc(others, byPath)
	return slices.Concat(imageVolumes, others)
}

// subPaths returns the directory in which the containers' subPaths are bind-mounted.
func (p *podFiles) subPaths() string { return filepath.Join(p.dir, "volumes", "sub") }

// subPathOf returns the path within the volume to mount, or "" for the whole volume.
func subPathOf(m *corev1.VolumeMount, env *oci.Variables) (string, error) {
	if m.SubPathExpr == "" {
		return m.SubPath, nil
	}
	// The callback cannot fail, so it collects the missing variables here. They are reported with the error of Expand.
	var missing []error
	sub, err := oci.Expand([]string{m.SubPathExpr}, func(name string) (string, bool) {
		value, ok := env.Lookup(name)
		if !ok || value == "" {
			missing = append(missing, fmt.Errorf("missing value for %q", name))
		}
		return value, ok
	})
	if err := errors.Join(append(missing, err)...); err != nil {
		return "", fmt.Errorf("failed to expand subPathExpr of volumeMount %q: %w", m.Name, err)
	}
	return sub[0], nil
}

// access returns the mount option "rw", "ro", or "rro", which also makes the mounts below read-only.
func access(m *corev1.VolumeMount, readOnly bool) string {
	if !m.ReadOnly && !readOnly {
		return "rw"
	}
	if m.ReadOnly && m.RecursiveReadOnly != nil {
		switch *m.RecursiveReadOnly {
		case corev1.RecursiveReadOnlyEnabled:
			return "rro"
		case corev1.RecursiveReadOnlyIfPossible:
			if recursiveReadOnly() {
				return "rro"
			}
		}
	}
	return "ro"
}

// recursiveReadOnly reports whether the kernel can make a whole tree of mounts read-only (Linux 5.12).
func recursiveReadOnly() bool {
	return !errors.Is(unix.MountSetattr(-1, "", unix.AT_EMPTY_PATH, &unix.MountAttr{}), unix.ENOSYS)
}

// propagation returns the mount option that implements the volume's mountPropagation.
func propagation(m *corev1.VolumeMount) string {
	if m.MountPropagation != nil {
		switch *m.MountPropagation {
		case corev1.MountPropagationHostToContainer:
			return "rslave"
		case corev1.MountPropagationBidirectional:
			return "rshared"
		}
	}
	return "rprivate"
}
