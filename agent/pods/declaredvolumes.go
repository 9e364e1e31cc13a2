package pods

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
)

// declaredDir holds the volumes that the image of one attempt declares. It is removed along with the attempt's root file
// system.
func (p *podState) declaredDir(id string) string {
	return filepath.Join(p.containerDir(id), "declared")
}

// declaredVolumes creates a writable directory for each VOLUME of the image, filled with the image's files. The mounts must
// come before the pod's own, so that they never hide one. A VOLUME at a file, or at the image's root, is skipped.
func (s *starter) declaredVolumes(ctx context.Context, pod *corev1.Pod, c *corev1.Container, id string, img image.Image,
	rootfs string) ([]specs.Mount, error) {
	isKept := keepsFiles(pod, c.Name)
	var out []specs.Mount
	for i, path := range declaredPaths(c, img) {
		dir := filepath.Join(s.state.declaredDir(id), strconv.Itoa(i))
		if isKept { // another image may have the path at another index
			dir = filepath.Join(s.state.keptDeclaredDir(c.Name), fmt.Sprintf("%x", sha256.Sum256([]byte(path))))
		}
		err := volume.CopyDeclared(ctx, rootfs, path, dir, s.state.rec.Users, isKept)
		if errors.Is(err, volume.ErrNotADirectory) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("set up the image's VOLUME %q: %w; mount one of the pod's volumes at that path instead", path, err)
		}
		out = append(out, specs.Mount{Destination: path, Type: "bind", Source: dir, Options: []string{"rbind", "rw", "rprivate"}})
	}
	return out, nil
}

// declaredPaths lists the image's volumes, parents first. It leaves out paths at or below the container's other mounts.
func declaredPaths(c *corev1.Container, img image.Image) []string {
	mounted := []string{"/dev", "/proc", "/sys", "/etc/hosts", "/etc/hostname", "/etc/resolv.conf", messagePath(c)}
	for _, m := range c.VolumeMounts {
		mounted = append(mounted, filepath.Join("/", m.MountPath))
	}
	var out []string
	for path := range img.Config.Volumes {
		path = filepath.Join("/", path)
		if !slices.ContainsFunc(mounted, func(m string) bool { return strings.HasPrefix(path+"/", m+"/") }) {
			out = append(out, path)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// fillVolumes fills the container's empty PVC volumes from a Secret or from its image, if the pod asks for that.
func (s *starter) fillVolumes(ctx context.Context, pod *corev1.Pod, c *corev1.Container, rootfs string, user specs.User) error {
	for _, m := range c.VolumeMounts {
		v := findVolume(pod, m.Name)
		dir := s.volumes.places[m.Name]
		isWritableClaim := v != nil && v.PersistentVolumeClaim != nil && !v.PersistentVolumeClaim.ReadOnly && !volume.IsDevice(dir)
		if !isWritableClaim {
			continue
		}
		claim := v.PersistentVolumeClaim.ClaimName
		if err := s.fillClaim(ctx, pod, claim, &m, rootfs, user); err != nil {
			return fmt.Errorf("fill the PVC %s: %w", claim, err)
		}
	}
	return nil
}

// fillClaim waits only for the pods that are filling the same PVC, because a copy can take as long as its author likes.
func (s *starter) fillClaim(ctx context.Context, pod *corev1.Pod, claim string, m *corev1.VolumeMount, rootfs string, user specs.User) error {
	unlock, err := s.m.fills.Lock(ctx, pod.Namespace+"/"+claim)
	if err != nil {
		return err
	}
	defer unlock()
	if err := s.seedVolume(ctx, pod, m, user); err != nil {
		return err
	}
	isWhole := m.SubPath == "" && m.SubPathExpr == ""
	if !composepod.Fills(pod.Annotations, m.Name) || !isWhole {
		return nil
	}
	if err := volume.Fill(ctx, rootfs, m.MountPath, s.volumes.places[m.Name], s.state.rec.Users); err != nil {
		return fmt.Errorf("copy the image's directory %.200q: %w", m.MountPath, err)
	}
	return nil
}

// seedVolume fills the volume of a mount from its Secret, if the pod names one.
func (s *starter) seedVolume(ctx context.Context, pod *corev1.Pod, m *corev1.VolumeMount, user specs.User) error {
	name := composepod.SeedOf(pod.Annotations, m.Name)
	if name == "" {
		return nil
	}
	seed := findVolume(pod, name)
	if seed == nil || seed.Secret == nil {
		return fmt.Errorf("the pod has no Secret volume %q: correct the annotation %s", name, composepod.SeedAnnotation)
	}
	var writer *volume.Owner
	if !m.ReadOnly {
		writer = &volume.Owner{UID: int(user.UID), GID: int(user.GID)}
	}
	err := volume.Seed(ctx, s.volumes.places[name], s.volumes.places[m.Name], writer)
	if errors.Is(err, volume.ErrNoSeed) {
		return fmt.Errorf("%w (%s): delete the empty PVC and deploy again, or fill it with holt volume import", err, seed.Secret.SecretName)
	}
	return err
}
