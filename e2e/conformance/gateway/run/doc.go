// Command gatewaysuite runs the conformance suite of the Gateway API on a new local cluster.
//
// make conformance-gateway builds the suite and its echo server from e2e/conformance/gateway/suite. This command packs the images, gives the
// cluster a range of addresses, and leaves the suite's output and report beside the programs.
package main
