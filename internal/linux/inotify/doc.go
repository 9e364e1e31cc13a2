// Package inotify signals that something has changed in a directory. It does not say what, so the caller reads the
// directory again.
//
// Each Watcher takes one of the user's inotify instances. Any goroutine may use it.
package inotify
