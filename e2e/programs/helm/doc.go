// Package helm pins the helm command that the e2e tests install charts with, unchanged: `make helm` builds it into bin.
//
// It is a Go module of its own, so that none of its dependencies can reach the holt binary or move the versions in
// Holt's go.mod.
package helm
