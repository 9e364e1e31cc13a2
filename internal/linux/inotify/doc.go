// Package inotify tells that something has changed in a folder. It does not tell what: the caller reads the folder again.
//
// Each Watcher takes one of the user's inotify instances. Any goroutine may use it.
package inotify
