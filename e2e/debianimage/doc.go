// Package debianimage makes container images of the Debian programs on this machine, so that tests need no registry.
//
// Any number of goroutines and processes may refresh the archives of one folder.
package debianimage
