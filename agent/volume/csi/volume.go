package csi

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"
)

// Volume is a CSI volume of a pod. It has either Persistent or Inline.
type Volume struct {
	Pod        *corev1.Pod
	Persistent *corev1.PersistentVolume
	Inline     *corev1.Volume
	// ReadOnly is true if the pod uses the claim read-only.
	ReadOnly bool
	// Token requests a token for the pod's service account. An empty audience means the API server.
	Token func(ctx context.Context, audience string, lifetime time.Duration) (authenticationv1.TokenRequestStatus, error)
	// ApplyFSGroup gives the files in dir to the pod's fsGroup.
	ApplyFSGroup func(ctx context.Context, dir string) error

	// size is the claim's capacity when it was last read.
	size resource.Quantity
}

// Name is the name of the volume's directory.
func (v *Volume) Name() string {
	if v.Inline != nil {
		return v.Inline.Name
	}
	return v.Persistent.Name
}

// csiSource describes both kinds of volumes in the form of a persistent one.
func (v *Volume) csiSource() *corev1.CSIPersistentVolumeSource {
	if v.Inline == nil {
		return v.Persistent.Spec.CSI
	}
	inline := v.Inline.CSI
	source := &corev1.CSIPersistentVolumeSource{
		Driver: inline.Driver, VolumeHandle: fmt.Sprintf("csi-%x", sha256.Sum256([]byte(string(v.Pod.UID)+v.Inline.Name))),
		ReadOnly: ptr.Deref(inline.ReadOnly, false), FSType: ptr.Deref(inline.FSType, ""), VolumeAttributes: inline.VolumeAttributes,
	}
	if ref := inline.NodePublishSecretRef; ref != nil {
		source.NodePublishSecretRef = &corev1.SecretReference{Namespace: v.Pod.Namespace, Name: ref.Name}
	}
	return source
}

func (v *Volume) id() volumeID {
	source := v.csiSource()
	return volumeID{source.Driver, source.VolumeHandle}
}

func (v *Volume) block() bool {
	return v.Persistent != nil && ptr.Deref(v.Persistent.Spec.VolumeMode, "") == corev1.PersistentVolumeBlock
}

func (v *Volume) readOnly() bool { return v.ReadOnly || v.csiSource().ReadOnly }

// accessModes of an inline volume are those of a volume for one node.
func (v *Volume) accessModes() []corev1.PersistentVolumeAccessMode {
	if v.Persistent == nil || len(v.Persistent.Spec.AccessModes) == 0 {
		return []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}
	}
	return v.Persistent.Spec.AccessModes
}

func (v *Volume) fsGroup() *int64 {
	if v.Pod.Spec.SecurityContext == nil || v.block() {
		return nil
	}
	return v.Pod.Spec.SecurityContext.FSGroup
}
