// Package backoff computes retry delays that double after each failure.
//
// A Policy holds no state and never sleeps, so any goroutine may use it. The caller remembers either the previous delay
// or the number of failures, and resets that value to zero after a success.
package backoff
