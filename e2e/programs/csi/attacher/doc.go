// Package attacher stands in for external-attacher, with the flags that manifests commonly set.
//
// It calls ControllerPublishVolume for each VolumeAttachment of its driver, and ControllerUnpublishVolume when the object
// is deleted. Finalizers keep the VolumeAttachment and its PersistentVolume until then. Errors go into the status, and are
// retried with backoff. For a driver that cannot attach, it only sets the status.
//
// It needs no more than the original's role. It has no leader election, and does not compare the objects with ListVolumes.
package attacher
