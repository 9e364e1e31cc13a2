// Package dns01 writes and removes the TXT records of ACME's DNS-01 challenge, and waits until a zone's servers have them.
//
// It only writes to the zones in its settings, and leaves the other values of a name alone. Add and Remove are safe to
// repeat. A Client holds no state, and its errors never contain credentials.
//
// Add does not check whether a record stops a wildcard from resolving other names, so ask Wildcards first.
package dns01
