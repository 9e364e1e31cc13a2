// Package quota computes how much an object counts against a ResourceQuota, and which quotas count it. Admission uses
// it to keep the sums exact, and the status controller to show them.
//
// Storage differs from Kubernetes for Holt's own driver: a claim counts with the size of its disk image, and volume snapshots
// count too (snapshots.go).
//
// All functions are pure. They change only lists that this package has made.
package quota
