// Package disktest gives tests a small, real file system that they can fill. It needs root, and unmounts the file system when
// the test ends. Only the test's own goroutine may use a Disk.
package disktest
