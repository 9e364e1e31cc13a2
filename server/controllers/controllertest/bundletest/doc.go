// Package bundletest compares a bundle with the manifests of its Go module.
// With the flag -rewrite it writes the bundle's files instead.
package bundletest
