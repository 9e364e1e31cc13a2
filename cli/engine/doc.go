// Package engine runs the user's Docker, Podman or Buildah.
//
// It uses their commands, so their contexts, remote machines and settings apply. No shell is involved, and a user's text never
// becomes an option. An Engine has no state, and any goroutine may use it.
package engine
