// Package dns01 writes and removes the TXT records of ACME's DNS-01 challenge, and waits until a zone's servers have them.
//
// It writes only in the zones of its settings, and touches no other value of a name. Add and Remove are safe to repeat.
// A Client holds no state, and its errors show no credential.
package dns01
