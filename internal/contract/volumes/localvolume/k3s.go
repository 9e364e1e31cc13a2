package localvolume

import (
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// k3sClass is the default class of k3s, which many manifests name.
const k3sClass = "local-path"

// ImplicitClass returns the class that a name means while no object has that name, or nil.
func ImplicitClass(name string) *storagev1.StorageClass {
	if name != k3sClass {
		return nil
	}
	return &storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: name}, Provisioner: Provisioner,
		VolumeBindingMode: new(storagev1.VolumeBindingWaitForFirstConsumer), AllowVolumeExpansion: new(true)}
}
