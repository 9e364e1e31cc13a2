// Command images measures the pull of an image, with Holt's own store and with containerd's ctr in turn.
//
// It needs root and containerd. docs/develop/benchmark-method.md has the method.
package main
