// Command tools turns a built holt into a release: licences, an SBOM, an archive, a .deb and an .rpm. make dist runs it.
// A client for macOS or Windows gets only an archive.
//
// It is a Go module of its own, so that nfpm cannot move the versions in Holt's go.mod. Its output depends only on its
// input files, the version and SOURCE_DATE_EPOCH: not on the clock, the user, the umask or the directory.
package main
