// Command dns measures cluster DNS beside CoreDNS with its kubernetes plugin, in one local cluster.
//
// It needs dnsperf, and bin/coredns as `make coredns` builds it. docs/develop/benchmark-method.md has the method.
package main
