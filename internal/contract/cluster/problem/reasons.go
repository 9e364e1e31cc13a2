package problem

// Reason identifies a kind of problem. It is empty if the producer has not classified the problem.
type Reason string

// Pulling an image that was pushed or imported.
const (
	// ImageNotImported means that the image has the name of an imported image, and the node does not have it.
	ImageNotImported Reason = "ImageNotImported"
	// ImageInOtherNamespace means that the image was pushed to a namespace other than the pod's.
	ImageInOtherNamespace Reason = "ImageInOtherNamespace"
	// ImageNotPushed means that the servers do not have the image.
	ImageNotPushed Reason = "ImageNotPushed"
	// RegistryDeniedNode means that the servers do not allow the node to pull the image.
	RegistryDeniedNode Reason = "RegistryDeniedNode"
	// RegistryUnavailable means that no server can provide the image at the moment.
	RegistryUnavailable Reason = "RegistryUnavailable"
)

// Creating an object.
const (
	// ServerDiskFull means that the servers have no disk space for it.
	ServerDiskFull Reason = "ServerDiskFull"
)

// Configuring a container.
const (
	// EnvKeyMissing means that an environment variable refers to a key that does not exist.
	EnvKeyMissing Reason = "EnvKeyMissing"
)

// Attaching and mounting volumes.
const (
	// VolumeKeyMissing means that a volume's items refer to a key that its ConfigMap or Secret does not have.
	VolumeKeyMissing Reason = "VolumeKeyMissing"
	// CSIDriverNotRegistered means that the volume's CSI driver has not registered with the node.
	CSIDriverNotRegistered Reason = "CSIDriverNotRegistered"
	// NFSClientMissing means that mount.nfs is not installed on the node.
	NFSClientMissing Reason = "NFSClientMissing"
	// NFSAccessDenied means that the NFS server does not export the path to the node.
	NFSAccessDenied Reason = "NFSAccessDenied"
	// NFSMountFailed means that an NFS mount timed out, or failed for any other reason.
	NFSMountFailed Reason = "NFSMountFailed"
	// VolumeAttachedElsewhere means that the volume must first be detached from another node.
	VolumeAttachedElsewhere Reason = "VolumeAttachedElsewhere"
	// AttacherTimedOut means that the CSI driver's attacher has not responded.
	AttacherTimedOut Reason = "AttacherTimedOut"
)

// Provisioning volumes.
const (
	// AccessModeUnsupported means that the StorageClass cannot provide the access modes that the PVC requests.
	AccessModeUnsupported Reason = "AccessModeUnsupported"
	// NoNodeForVolume means that no node can host a sized or replicated volume.
	NoNodeForVolume Reason = "NoNodeForVolume"
)

// Reaching a Service.
const (
	// PodNetworkBroken means that a ready pod runs on a node that cannot exchange pod traffic with some other node.
	PodNetworkBroken Reason = "PodNetworkBroken"
	// NoPublishedBackend means that the nodes at whose addresses a load balancer is published cannot forward to its pods.
	NoPublishedBackend Reason = "NoPublishedBackend"
)

// Allocating devices.
const (
	// NotEnoughDevices means that a device plugin has too few healthy devices that are not in use.
	NotEnoughDevices Reason = "NotEnoughDevices"
	// ResourceClaimNotReserved means that the scheduler has not reserved the ResourceClaim for the pod.
	ResourceClaimNotReserved Reason = "ResourceClaimNotReserved"
)

// Certificates of Ingresses and Gateways.
const (
	// CertificatePending means that ACME or another issuer has not issued the certificate yet.
	CertificatePending Reason = "CertificatePending"
	// ACMEOff means that the TLS Secret does not exist, and that ACME has not ordered a certificate for it.
	ACMEOff Reason = "ACMEOff"
	// ListenerCertificateMissing means that a Gateway's listener has no usable certificate. The listener's condition does not
	// show whether the certificate is pending or ACME is off.
	ListenerCertificateMissing Reason = "ListenerCertificateMissing"
)
