// Package selectednode has the annotation that tells a provisioner on which node to create a volume.
// The scheduler sets it for a pod's PersistentVolumeClaim, and holt volume import sets it for a claim without a pod.
package selectednode
