// Package pki is the cluster's certificate authority, the certificates that it signs, and the join tokens that pin it.
//
// One authority signs, and during a rotation a second authority is trusted too (Trust). The keys are in the replicated
// state, so every server can sign. A certificate's common name is the user and its organizations are the groups, as in
// Kubernetes. Keys are ECDSA P-256. Files are replaced atomically.
//
// A Holder renews nothing while the clock is outside the dates of the CA (dates.go).
//
// Only a Holder changes after it is created. All values are safe for concurrent use.
package pki
