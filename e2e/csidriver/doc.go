// Package csidriver packs the CSI test driver of e2e/programs/csi into an image, and installs it in a local cluster.
//
// The driver always comes with its registrar and its attacher, which is enough for static volumes. The real provisioner,
// resizer and snapshotter join if the caller names the folder of `make suite-storage`. The volumes are in the cluster's
// folder, and go with the cluster.
package csidriver
