// Package ephemeral creates the PersistentVolumeClaims (PVCs) of generic ephemeral volumes from their templates. Each PVC
// is named after the pod and the volume. The pod owns the PVC, so the two are deleted together.
//
// The controller holds no state.
package ephemeral
