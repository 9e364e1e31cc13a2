// Package program finds a restic that Holt can run.
//
// make dist adds restic to this directory as restic.HASH.zst for the Linux builds, and the first call of Find unpacks it (see
// internal/bundled). Other builds use a restic that is installed on the machine. Nothing is read, written or started until Find
// is called, so a cluster that does not back up volumes pays only for the size of the binary.
//
// Find returns only a program that it has run and whose version is new enough. Any goroutine may call it.
package program
