// Package sidecars pins the real side containers of CSI drivers, the snapshot controller and csi-sanity.
// `make suite-storage` builds them for Kubernetes' storage tests.
//
// It is a Go module of its own, so that their dependencies cannot move the versions in Holt's go.mod.
package sidecars
