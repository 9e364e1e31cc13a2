// Package ttlafterfinished deletes a Job ttlSecondsAfterFinished after it has finished, and no earlier than 5 s after
// its creation. The deletion is in the foreground, so the pods go first.
//
// The controller holds no state.
package ttlafterfinished
