// Package keyedlock has a set of mutexes, one for each key, so that slow work on one thing does not delay the work on others.
//
// A key takes memory only while it is locked. All methods may be called concurrently.
package keyedlock
