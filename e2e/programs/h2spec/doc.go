// Package h2spec pins h2spec, the conformance tests of HTTP/2 that `make unit` runs against the proxy of sites.
//
// It is a Go module of its own, so that its dependencies cannot move the versions in Holt's go.mod.
package h2spec
