// Package csitest has a CSI driver and an API in memory, for the tests of a node's volumes. Both need root.
//
// The driver's volumes are directories, which it stages and publishes with bind mounts. It fails the test if the agent
// breaks the order of calls that CSI demands. Any goroutine may use both. e2e/programs/csi is the driver for whole
// clusters.
package csitest
