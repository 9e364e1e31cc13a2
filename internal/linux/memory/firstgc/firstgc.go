package firstgc

import (
	"os"
	"runtime"
	"runtime/debug"
)

func init() {
	if os.Getenv("GOGC") == "" {
		postpone()
	}
}

// postpone doubles the smallest heap that Go collects, until a collection has run.
func postpone() {
	usual := debug.SetGCPercent(200)
	// The object has a pointer, because a tiny object without one may share its memory with live objects.
	runtime.AddCleanup(new(*byte), func(percent int) { debug.SetGCPercent(percent) }, usual)
}
