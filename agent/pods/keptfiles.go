package pods

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/linux/dirtree"
	"github.com/holt-project/holt/internal/linux/mounts"
)

// keptPrefix begins the names of the directories that outlive a container's attempts. They are next to those of the attempts, where
// an agent of any release removes them with the pod.
const keptPrefix = "kept."

// isAppContainer reports whether a container is neither an init container nor an ephemeral container.
func isAppContainer(pod *corev1.Pod, name string) bool {
	return slices.ContainsFunc(pod.Spec.Containers, func(c corev1.Container) bool { return c.Name == name })
}

func keepsFiles(pod *corev1.Pod, name string) bool {
	return composepod.KeepsFiles(pod.Annotations) && isAppContainer(pod, name)
}

// keptLayerDir is where the root file system of all attempts of a container is, if the container keeps its files.
func (p *podState) keptLayerDir(name string) string { return p.containerDir(keptPrefix + name) }

// keptDeclaredDir is the same for the volumes that its image declares. They also outlive a change of the image.
func (p *podState) keptDeclaredDir(name string) string { return p.keptLayerDir(name) + ".declared" }

// needImage is puller.need, except that a container which keeps its files restarts with the image that it had, even if the tag has
// moved. Its writable layer would not fit another image.
func (s *starter) needImage(ctx context.Context, pod *corev1.Pod, c *corev1.Container,
	f *status.Container) (*image.Image, *corev1.ContainerStateWaiting, time.Duration) {
	if keepsFiles(pod, c.Name) && f.Image == c.Image {
		img, isMounted := s.m.parts.Mounter.MountedIn(s.state.keptLayerDir(c.Name))
		if isMounted && imageID(img) == f.ImageID {
			return &img, nil, 0
		}
	}
	return s.puller.need(ctx, pod, c)
}

// mountRootfs mounts the root file system of a container's attempt.
func (s *starter) mountRootfs(ctx context.Context, pod *corev1.Pod, name, id string, img image.Image) (string, error) {
	mounter := s.m.parts.Mounter
	if !keepsFiles(pod, name) {
		dir := s.state.containerDir(id)
		rootfs, err := mounter.Mount(ctx, img, dir, s.box.owners()...)
		if err != nil {
			return "", errors.Join(err, mounter.Unmount(dir))
		}
		return rootfs, nil
	}
	// No other error removes the files, because it may be temporary.
	dir := s.state.keptLayerDir(name)
	options := append(s.box.owners(), image.Durable())
	rootfs, err := mounter.Mount(ctx, img, dir, options...)
	if !errors.Is(err, image.ErrOtherImage) {
		return rootfs, err
	}
	if err := removeKeptDir(mounter, dir); err != nil {
		return "", err
	}
	s.state.event(name, corev1.EventTypeNormal, "FilesReset", "Container "+name+" has a new image, so it starts with a new writable layer")
	return mounter.Mount(ctx, img, dir, options...)
}

// emptyTmpfs empties the tmpfs volumes of a container that keeps its files, as Docker does at every start. People mount a tmpfs at
// /run to be rid of old PID files. A volume that another container uses is left alone.
func (s *starter) emptyTmpfs(pod *corev1.Pod, c *corev1.Container) error {
	if !keepsFiles(pod, c.Name) {
		return nil
	}
	for _, v := range pod.Spec.Volumes {
		isTmpfs := v.EmptyDir != nil && v.EmptyDir.Medium == corev1.StorageMediumMemory
		if !isTmpfs || !isOnlyUser(pod, c.Name, v.Name) {
			continue
		}
		dir := s.volumes.places[v.Name]
		entries, err := os.ReadDir(dir)
		if err != nil {
			return fmt.Errorf("empty the volume %q: %w", v.Name, err)
		}
		for _, e := range entries {
			if err := dirtree.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
				return fmt.Errorf("empty the volume %q: %w", v.Name, err)
			}
		}
	}
	return nil
}

// isOnlyUser reports whether only one container mounts a volume, as a whole and without passing its own mounts back to the node.
func isOnlyUser(pod *corev1.Pod, container, volume string) bool {
	own := 0
	others := 0
	eachContainer(pod, func(c *corev1.Container, _ bool) {
		for _, m := range c.VolumeMounts {
			isPlain := m.SubPath == "" && m.SubPathExpr == "" && propagation(&m) != "rshared"
			switch {
			case m.Name != volume:
			case c.Name == container && isPlain:
				own++
			default:
				others++
			}
		}
	})
	return own > 0 && others == 0
}

// rootfsDirs lists the directories of the pod's containers and image volumes.
func (p *podState) rootfsDirs() (kept, others []string, err error) {
	entries, err := os.ReadDir(p.containerDir(""))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, err
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), keptPrefix) {
			kept = append(kept, p.containerDir(e.Name()))
		} else {
			others = append(others, p.containerDir(e.Name()))
		}
	}
	return kept, others, nil
}

// unmountRootfs unmounts the pod's root file systems and image volumes, and removes all of them but the kept ones.
func (t *terminator) unmountRootfs(ctx context.Context) error {
	kept, others, err := t.state.rootfsDirs()
	if err != nil {
		return err
	}
	for _, dir := range kept {
		if err := mounts.DetachAll(ctx, dir); err != nil {
			return err
		}
	}
	for _, dir := range others {
		if err := t.m.parts.Mounter.Unmount(dir); err != nil {
			return err
		}
	}
	if len(kept) > 0 {
		return nil
	}
	return dirtree.RemoveAll(t.state.containerDir(""))
}

// removeKeptFiles removes what the pod's containers have kept.
func (t *terminator) removeKeptFiles() error {
	kept, _, err := t.state.rootfsDirs()
	if err != nil {
		return err
	}
	for _, dir := range kept {
		if err := removeKeptDir(t.m.parts.Mounter, dir); err != nil {
			return err
		}
	}
	return nil
}

// removeKeptDir does not wait for the disk. The kernel syncs the node's whole file system when the last user of a durable overlay
// lets go of it, so a goroutine is made that last user.
func removeKeptDir(mounter Mounter, dir string) error {
	if rootfs, err := os.Open(filepath.Join(dir, "rootfs")); err == nil {
		defer func() { go rootfs.Close() }()
	}
	return mounter.Unmount(dir)
}
