// Package distribution pins the conformance tests of the OCI distribution API, which `make e2e` runs against the servers.
//
// It is a Go module of its own, so that its dependencies cannot move the versions in Holt's go.mod.
package distribution
