package testkit

import (
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// These prefixes begin the messages of the skips that CI accepts. It fails if any other test is skipped in all of its steps.
const (
	GatePrefix          = "gate: "
	NotApplicablePrefix = "not applicable: "
)

// SecondsAttribute is the key for testing.T.Attr with which a test reports its own time, if it has first waited for a turn.
const SecondsAttribute = "seconds"

// targetEnv names the make target that runs the tests.
const targetEnv = "HOLT_TARGET"

// Slow marks a test that takes more than about a second. make test skips it, and CI runs it.
func Slow(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("slow: run it without -short")
	}
}

// WithoutRace marks a test that mostly computes, so that the race detector finds nothing new and takes ten times as long.
// Like Slow, it must be called from the Test function itself, because make looks for them there.
func WithoutRace(t testing.TB) {
	t.Helper()
	callers := make([]uintptr, 1)
	runtime.Callers(2, callers)
	if caller, _ := runtime.CallersFrames(callers).Next(); !strings.HasSuffix(caller.Function, "."+t.Name()) {
		t.Fatal("call testkit.WithoutRace in the Test function itself, or make unit never runs the test")
	}
	if build, ok := debug.ReadBuildInfo(); ok && slices.Contains(build.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		t.Skip("run it without the race detector")
	}
}

// RequireFailpoints marks a test that kills a process at a failpoint. make unit runs it if its name contains Killed.
func RequireFailpoints(t testing.TB) {
	t.Helper()
	if !failpoint.Built {
		t.Skip("run it with -tags failpoints")
	}
}

// Gate marks a test that only the given make target runs. That target must belong to a gate.
func Gate(t testing.TB, target string) {
	t.Helper()
	if os.Getenv(targetEnv) != target {
		t.Skip(GatePrefix + "make " + target + " runs it")
	}
}

// Skipper is a testing.TB, or the T of a property test.
type Skipper interface {
	Helper()
	Skip(args ...any)
}

// NotApplicable skips a test that makes no sense on this machine or for this input, such as a test of a missing kernel feature.
func NotApplicable(t Skipper, reason ...any) {
	t.Helper()
	t.Skip(NotApplicablePrefix + strings.TrimSpace(fmt.Sprintln(reason...)))
}
