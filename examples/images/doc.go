// Command images builds the example images without downloading anything. It compiles examples/whoami and examples/toolbox
// into static binaries, and writes these OCI archives to a directory:
//
//	whoami.tar    holt.local/whoami:1
//	whoami-2.tar  holt.local/whoami:2, the same with VERSION=2
//	toolbox.tar   holt.local/toolbox:1
//
// An unchanged archive is not rewritten, so that agents do not import it again.
package main
