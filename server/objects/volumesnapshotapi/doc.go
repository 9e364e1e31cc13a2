// Package volumesnapshotapi holds the built-in CRDs of volume snapshots, and the VolumeSnapshotClass holt.
//
// The CRDs are those of github.com/kubernetes-csi/external-snapshotter, by The Kubernetes Authors, under
// definitions/LICENSE. After a change of the module's version, regenerate them:
//
//	go test ./server/objects/volumesnapshotapi -rewrite
package volumesnapshotapi
