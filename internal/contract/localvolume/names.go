package localvolume

import (
	corev1 "k8s.io/api/core/v1"
)

const (
	// Provisioner is the one that storage classes name for folders of a node.
	Provisioner = "holt.dev/local"
	// Class is the storage class that a new cluster has.
	Class = "local"
	// Finalizer keeps a volume until its node has done with the folder.
	Finalizer = "holt.dev/local-folder"
	// PathAnnotation of a Node is the folder below which its volumes are: absolute and clean.
	PathAnnotation = "holt.dev/local-volumes"
	// NodeAnnotation of a volume is the node whose folder it is.
	NodeAnnotation = "holt.dev/node"
	// MadeAnnotation of a volume says that its folder was made. If it is missing later, its data is lost.
	MadeAnnotation = "holt.dev/local-folder-made"
	// NodeField is the field by which a node selects its volumes.
	NodeField = "spec.local.node"
)

// NodeOf is the node whose folder the volume is, or nothing if it was not provisioned here.
func NodeOf(v *corev1.PersistentVolume) string {
	if v.Spec.Local == nil || v.Annotations[ProvisionedBy] != Provisioner {
		return ""
	}
	return v.Annotations[NodeAnnotation]
}

// ProvisionedBy is Kubernetes' annotation of a volume that names its provisioner.
const ProvisionedBy = "pv.kubernetes.io/provisioned-by"
