package volume

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/contract/copies"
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

// ClaimName is the name of the claim that a volume of the pod is made of, and whether the claim is made for the pod; empty
// if the volume has none.
func ClaimName(pod *corev1.Pod, v *corev1.Volume) (name string, own bool) {
	switch {
	case v.PersistentVolumeClaim != nil:
		return v.PersistentVolumeClaim.ClaimName, false
	case v.Ephemeral != nil:
		return pod.Name + "-" + v.Name, true
	}
	return "", false
}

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
		err = errors.New("volumeMode Block needs a volume of the type local or csi")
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
		err = fmt.Errorf("persistent volume %q: %w", pv.Name, err)
	}
	return place, err
}

// checkUse fails if the containers take a block volume for a folder or the reverse, or if two volumes would have one place.
func checkUse(r request, pv *corev1.PersistentVolume) error {
	for _, v := range sameSource(r.pod, r.volume) {
		switch asFolder, asDevice := uses(r.pod, v); {
		case asFolder && isBlock(pv):
			return fmt.Errorf("volume %s has volumeMode Block, but is specified in volumeMounts; use volumeDevices", v.Name)
		case asDevice && !isBlock(pv):
			return fmt.Errorf("volume %s has volumeMode Filesystem, but is specified in volumeDevices; use volumeMounts", v.Name)
		}
	}
	if slices.ContainsFunc(r.pod.Spec.Volumes, func(v corev1.Volume) bool {
		return v.Name == pv.Name && (v.NFS != nil && pv.Spec.NFS != nil || v.CSI != nil && pv.Spec.CSI != nil)
	}) {
		return fmt.Errorf("the pod's inline volume %q has the name of this persistent volume; rename it", pv.Name)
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
