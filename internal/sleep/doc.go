// Package sleep waits for a duration, or until a context ends.
//
// Its functions report whether the context is still alive, so a loop can use them as its condition.
package sleep
