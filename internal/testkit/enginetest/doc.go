// Package enginetest gives a test the machine's Podman and Buildah, with images and logins of its own.
//
// Tests may call it concurrently, and share nothing.
package enginetest
