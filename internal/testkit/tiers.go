package testkit

import (
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
)

// Slow marks a test that takes more than about a second. make check skips it, and make unit runs it.
func Slow(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("slow: make unit runs it")
	}
}

// WithoutRace marks a test that mostly computes, so that the race detector finds nothing new and takes ten times as long.
// make unit runs it in a pass without the detector. The call must stand in the Test function itself, where make finds it.
func WithoutRace(t testing.TB) {
	t.Helper()
	callers := make([]uintptr, 1)
	runtime.Callers(2, callers)
	if caller, _ := runtime.CallersFrames(callers).Next(); !strings.HasSuffix(caller.Function, "."+t.Name()) {
		t.Fatal("call testkit.WithoutRace in the Test function itself, or make unit never runs the test")
	}
	if build, ok := debug.ReadBuildInfo(); ok && slices.Contains(build.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		t.Skip("make unit runs it without the race detector")
	}
}
