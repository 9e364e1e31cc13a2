package localvolume

import (
	corev1 "k8s.io/api/core/v1"
)

const (
	// Provisioner is the provisioner of storage classes whose volumes are directories on a node.
	Provisioner = "holt.dev/local"
	// Class is the storage class that a new cluster has.
	Class = "local"
	// Finalizer keeps a volume until its node has finished with the directory.
	Finalizer = "holt.dev/local-folder"
	// PathAnnotation of a Node is the directory that holds its volumes, as a clean absolute path.
	PathAnnotation = "holt.dev/local-volumes"
	// NodeAnnotation of a volume is the node that has its directory.
	NodeAnnotation = "holt.dev/node"
	// MadeAnnotation of a volume says that its directory was created. If the directory is missing later, it is not created again.
	MadeAnnotation = "holt.dev/local-folder-made"
	// NodeField is the field by which a node selects its volumes.
	NodeField = "spec.local.node"
)

// NodeOf returns the node that has the volume's directory. It is empty for a volume of another provisioner.
func NodeOf(v *corev1.PersistentVolume) string {
	if v.Spec.Local == nil || v.Annotations[ProvisionedBy] != Provisioner {
		return ""
	}
	return v.Annotations[NodeAnnotation]
}

// ProvisionedBy is Kubernetes' annotation of a volume that names its provisioner.
const ProvisionedBy = "pv.kubernetes.io/provisioned-by"
