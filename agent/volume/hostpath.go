package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/linux/mounts"
)

const hostPathPlugin = "host-path"

var hostPathType = volumeType{
	name:   "hostPath",
	plugin: hostPathPlugin,
	is:     func(v *corev1.Volume) bool { return v.HostPath != nil },
	setUp: func(ctx context.Context, r request) (string, time.Time, error) {
		if composepod.IsDevice(r.pod.Annotations, r.volume.Name) {
			path := r.set.node.Paths.OnMachine(r.volume.HostPath.Path)
			return path, time.Time{}, mounts.Do(ctx, func() error { return checkDevicePath(path) })
		}
		path, err := r.set.hostPath(ctx, r.volume.HostPath)
		return path, time.Time{}, err
	},
}

// hostPath checks or creates a path on the node, and returns its real path.
func (s *Set) hostPath(ctx context.Context, v *corev1.HostPathVolumeSource) (string, error) {
	real := &corev1.HostPathVolumeSource{Path: s.node.Paths.OnMachine(v.Path), Type: v.Type}
	return real.Path, mounts.Do(ctx, func() error { return checkHostPath(real) })
}

// checkDevicePath creates nothing, because a directory would be in the way of a device that is plugged in later.
func checkDevicePath(path string) error {
	_, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the node has no device %s: connect it, or run the pod on the node that has it", path)
	}
	return err
}

func checkHostPath(v *corev1.HostPathVolumeSource) error {
	if !filepath.IsAbs(v.Path) {
		return fmt.Errorf("hostPath %q is not absolute", v.Path)
	}
	kind := corev1.HostPathUnset
	if v.Type != nil {
		kind = *v.Type
	}
	switch kind {
	case corev1.HostPathUnset:
		_, err := os.Stat(v.Path)
		if errors.Is(err, fs.ErrNotExist) { // as container runtimes do
			return os.MkdirAll(v.Path, 0o755)
		}
		return err
	case corev1.HostPathDirectoryOrCreate:
		return os.MkdirAll(v.Path, 0o755)
	case corev1.HostPathFileOrCreate:
		f, err := os.OpenFile(v.Path, os.O_RDONLY|os.O_CREATE|unix.O_NONBLOCK, 0o644)
		if err != nil {
			return err
		}
		return f.Close()
	}
	if err := checkFileType(v.Path, kind); err != nil {
		return fmt.Errorf("hostPath type check failed: %w", err) // the kubelet's words, which users search for
	}
	return nil
}

func checkFileType(path string, kind corev1.HostPathType) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	m := info.Mode()
	ok := map[corev1.HostPathType]bool{
		corev1.HostPathDirectory: m.IsDir(),
		corev1.HostPathFile:      m.IsRegular(),
		corev1.HostPathSocket:    m&os.ModeSocket != 0,
		corev1.HostPathCharDev:   m&os.ModeCharDevice != 0,
		corev1.HostPathBlockDev:  m&os.ModeDevice != 0 && m&os.ModeCharDevice == 0,
	}
	if !ok[kind] {
		return fmt.Errorf("%s is not of type %s", path, kind)
	}
	return nil
}
