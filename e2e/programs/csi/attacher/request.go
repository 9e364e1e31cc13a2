package attacher

import (
	"context"
	"fmt"
	"slices"

	"github.com/container-storage-interface/spec/lib/go/csi"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// volumeOf returns the attachment's PersistentVolume, and the secrets for the driver's controller.
func (a *attacher) volumeOf(ctx context.Context, va *storagev1.VolumeAttachment) (*corev1.PersistentVolume, map[string]string, error) {
	if va.Spec.Source.PersistentVolumeName == nil {
		return nil, nil, fmt.Errorf("VolumeAttachment %q names no PersistentVolume", va.Name)
	}
	pv, err := a.core.PersistentVolumes().Get(ctx, *va.Spec.Source.PersistentVolumeName, metav1.GetOptions{})
	if err != nil {
		return nil, nil, err
	}
	if pv.Spec.CSI == nil {
		return nil, nil, fmt.Errorf("PersistentVolume %q is not a CSI volume", pv.Name)
	}
	ref := pv.Spec.CSI.ControllerPublishSecretRef
	if ref == nil {
		return pv, nil, nil
	}
	secret, err := a.core.Secrets(ref.Namespace).Get(ctx, ref.Name, metav1.GetOptions{})
	if err != nil {
		return nil, nil, err
	}
	secrets := map[string]string{}
	for name, value := range secret.Data {
		secrets[name] = string(value)
	}
	return pv, secrets, nil
}

func (a *attacher) nodeID(ctx context.Context, node string) (string, error) {
	csiNode, err := a.storage.CSINodes().Get(ctx, node, metav1.GetOptions{})
	if err != nil {
		return "", err
	}
	for _, driver := range csiNode.Spec.Drivers {
		if driver.Name == a.driver {
			return driver.NodeID, nil
		}
	}
	return "", fmt.Errorf("CSINode %s does not contain driver %s", node, a.driver)
}

func (a *attacher) capability(spec *corev1.PersistentVolumeSpec) (*csi.VolumeCapability, error) {
	has := func(mode corev1.PersistentVolumeAccessMode) bool { return slices.Contains(spec.AccessModes, mode) }
	distinguishesWriters := a.can[csi.ControllerServiceCapability_RPC_SINGLE_NODE_MULTI_WRITER]
	mode := csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER
	switch {
	case has(corev1.ReadWriteMany):
		mode = csi.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER
	case has(corev1.ReadOnlyMany) && has(corev1.ReadWriteOnce):
		return nil, fmt.Errorf("CSI has no access mode for %v", spec.AccessModes)
	case has(corev1.ReadOnlyMany):
		mode = csi.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY
	case distinguishesWriters && has(corev1.ReadWriteOncePod):
		mode = csi.VolumeCapability_AccessMode_SINGLE_NODE_SINGLE_WRITER
	case distinguishesWriters:
		mode = csi.VolumeCapability_AccessMode_SINGLE_NODE_MULTI_WRITER
	}
	capability := &csi.VolumeCapability{AccessMode: &csi.VolumeCapability_AccessMode{Mode: mode}}
	if spec.VolumeMode != nil && *spec.VolumeMode == corev1.PersistentVolumeBlock {
		capability.AccessType = &csi.VolumeCapability_Block{Block: &csi.VolumeCapability_BlockVolume{}}
		return capability, nil
	}
	mount := &csi.VolumeCapability_MountVolume{FsType: spec.CSI.FSType, MountFlags: spec.MountOptions}
	if mount.FsType == "" {
		mount.FsType = a.defaultFSType
	}
	capability.AccessType = &csi.VolumeCapability_Mount{Mount: mount}
	return capability, nil
}
