// Package sizedtest runs a sized.Manager for tests, with real disk images and with records in memory.
//
// Its functions need root, and undo their work when the test ends.
package sizedtest
