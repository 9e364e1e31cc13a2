package volume

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
)

var claimType = volumeType{
	name:     "persistentVolumeClaim",
	plugin:   localPlugin,
	is:       func(v *corev1.Volume) bool { return v.PersistentVolumeClaim != nil },
	external: true,
	readOnly: readOnlyClaim,
	setUp:    inJob(mountClaim),
}

var ephemeralType = volumeType{
	name:     "ephemeral",
	plugin:   localPlugin,
	is:       func(v *corev1.Volume) bool { return v.Ephemeral != nil },
	external: true,
	setUp:    inJob(mountClaim),
}

// ClaimName returns the name of the PersistentVolumeClaim behind a pod's volume, or "" if there is none. own is true for an
// ephemeral volume, whose claim is created for the pod.
func ClaimName(pod *corev1.Pod, v *corev1.Volume) (name string, own bool) {
	switch {
	case v.PersistentVolumeClaim != nil:
		return v.PersistentVolumeClaim.ClaimName, false
	case v.Ephemeral != nil:
		return pod.Name + "-" + v.Name, true
	}
	return "", false
}

// mountClaim mounts the PersistentVolume of a PVC. If it fails, place may still be set, and whatever was already mounted
// stays until the pod's volumes are removed.
func mountClaim(ctx context.Context, r request) (place string, err error) {
	pv, err := r.set.node.Source.Volume(ctx, r.pod, r.volume)
	if err != nil {
		return "", err
	}
	if err := checkUse(r, pv); err != nil {
		return "", err
	}
	switch source := &pv.Spec.PersistentVolumeSource; {
	case source.CSI != nil && source.CSI.Driver == copies.Driver:
		place, err = mountSized(ctx, r, pv)
	case source.CSI != nil:
		place, err = mountCSI(ctx, r, pv)
	case source.Local != nil:
		place, err = mountLocal(ctx, r, pv)
	case isBlock(pv):
		err = errors.New("volumeMode Block needs a volume of type \"local\" or \"csi\"")
	case source.NFS != nil:
		place = r.set.volumeDir(nfsPlugin, pv.Name)
		err = mountNFS(ctx, source.NFS, place, r.claimReadOnly(), pv.Spec.MountOptions)
	case source.HostPath != nil:
		var path string
		path, err = r.set.hostPath(ctx, source.HostPath)
		if err == nil {
			place = r.set.volumeDir(hostPathPlugin, pv.Name)
			err = bind(ctx, path, place)
		}
	default:
		err = errors.New("it is of a type that this node cannot mount; it can mount csi, nfs, local and hostPath")
	}
	if err != nil {
		return place, fmt.Errorf("persistent volume %q: %w", pv.Name, err)
	}
	return place, nil
}

// checkUse fails if a container uses a block volume as a file system or vice versa, or if two volumes would be mounted at
// the same path.
func checkUse(r request, pv *corev1.PersistentVolume) error {
	for _, v := range sameSource(r.pod, r.volume) {
		switch asMount, asDevice := uses(r.pod, v); {
		case asMount && isBlock(pv):
			return fmt.Errorf("volume %s has volumeMode Block, but is specified in volumeMounts; use volumeDevices", v.Name)
		case asDevice && !isBlock(pv):
			return fmt.Errorf("volume %s has volumeMode Filesystem, but is specified in volumeDevices; use volumeMounts", v.Name)
		}
	}
	for i := range r.pod.Spec.Volumes {
		v := &r.pod.Spec.Volumes[i]
		bothNFS := v.NFS != nil && pv.Spec.NFS != nil
		bothCSI := v.CSI != nil && pv.Spec.CSI != nil
		if v.Name == pv.Name && (bothNFS || bothCSI) {
			return fmt.Errorf("the pod's inline volume %q has the same name as this persistent volume; rename it", pv.Name)
		}
	}
	return nil
}

func isBlock(pv *corev1.PersistentVolume) bool {
	return ptr.Deref(pv.Spec.VolumeMode, "") == corev1.PersistentVolumeBlock
}

func readOnlyClaim(v *corev1.Volume) bool {
	return v.PersistentVolumeClaim != nil && v.PersistentVolumeClaim.ReadOnly
}

// claimReadOnly reports whether every volume of the pod with this claim is read-only.
func (r request) claimReadOnly() bool {
	return !slices.ContainsFunc(sameSource(r.pod, r.volume), func(v *corev1.Volume) bool { return !readOnlyClaim(v) })
}
