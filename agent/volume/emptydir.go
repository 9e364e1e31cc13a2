package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/podrules"
)

const emptyDirPlugin = "empty-dir"

var emptyDirType = volumeType{
	name:   "emptyDir",
	plugin: emptyDirPlugin,
	is:     func(v *corev1.Volume) bool { return v.EmptyDir != nil },
	setUp:  setUpEmptyDir,
	onDisk: func(v *corev1.Volume) bool { return v.EmptyDir.Medium == corev1.StorageMediumDefault },
	unsupported: func(v *corev1.Volume) string {
		if strings.HasPrefix(string(v.EmptyDir.Medium), string(corev1.StorageMediumHugePages)) {
			return "this node does not support volumes backed by huge pages"
		}
		return ""
	},
}

// setUpEmptyDir stores a disk-backed volume in the agent's data directory, because that is where eviction watches the free
// space. The kubelet directory gets only a bind mount of it.
func setUpEmptyDir(ctx context.Context, r request) (place string, _ time.Time, err error) {
	v := r.volume.EmptyDir
	if v.Medium == corev1.StorageMediumMemory {
		place, err = r.home()
		if err != nil {
			return place, time.Time{}, err
		}
		return place, time.Time{}, makeEmptyDir(place, v, r.pod)
	}
	if err := makeEmptyDir(r.entry, v, r.pod); err != nil {
		return r.entry, time.Time{}, err
	}
	err = bind(ctx, r.entry, r.set.volumeDir(emptyDirPlugin, r.volume.Name))
	return r.entry, time.Time{}, err
}

func makeEmptyDir(dir string, v *corev1.EmptyDirVolumeSource, pod *corev1.Pod) error {
	group := fsGroup(pod)
	if v.Medium == corev1.StorageMediumMemory {
		options := "mode=1777" // with the sticky bit, as the kubelet mounts it
		if group != nil {
			options = fmt.Sprintf("mode=3777,gid=%d", *group)
		}
		if size := memorySize(v, pod); size > 0 {
			options += fmt.Sprintf(",size=%d", size)
		}
		return MountTmpfs(dir, options)
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return err
	}
	// Mode 0 marks an unfinished directory, in case the agent dies before the last step. A finished directory keeps its
	// mode, which containers may have changed.
	if err := os.Mkdir(dir, 0); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if info, err := os.Lstat(dir); err != nil || info.Mode().Perm() != 0 {
		return err
	}
	mode := os.FileMode(0o777)
	if group != nil {
		if err := os.Lchown(dir, -1, int(*group)); err != nil {
			return err
		}
		mode |= os.ModeSetgid
	}
	return os.Chmod(dir, mode)
}

// memorySize returns the size in bytes of a memory-backed volume: the smaller of its sizeLimit and the pod's memory limit.
// It returns 0 if neither is set.
func memorySize(v *corev1.EmptyDirVolumeSource, pod *corev1.Pod) int64 {
	limit := podrules.EnforcedLimit(&pod.Spec, corev1.ResourceMemory)
	size := limit.Value()
	if v.SizeLimit != nil && !v.SizeLimit.IsZero() && (size == 0 || v.SizeLimit.Value() < size) {
		size = v.SizeLimit.Value()
	}
	return size
}
