// Command coredns is CoreDNS with the two plugins that Kubernetes' own tests configure: hosts and log.
//
// `make suite` builds it, and e2e/conformance/kubernetes/run packs it into the stand-in images as /coredns. It is a Go module of its own, so
// its dependencies move no version of Holt or of the test suite.
package main
