// Command csi is the project's CSI test driver, and stand-ins for two side containers that are not published as Go modules.
//
// The name under which it runs selects the program: csi-driver, csi-node-driver-registrar or csi-attacher. One binary
// keeps the build in CI short. e2e/csidriver packs it and installs it in a local cluster.
//
// It is a Go module of its own, so that gRPC cannot reach the holt binary.
package main
