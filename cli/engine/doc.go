// Package engine runs the user's Docker, Podman or Buildah.
//
// It uses their commands, so their contexts, remote machines and settings apply. No shell is involved, and a user's text never
// becomes an option. The name of a command is not trusted: docker may run Podman, buildx or the classic builder, and each gets
// only the options and caches that it supports. An Engine has no state, and any goroutine may use it.
package engine
