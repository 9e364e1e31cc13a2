package testkit

import (
	"os"
	"testing"
)

// strictEnv is set by make test and by CI, which must run every test that needs root.
const strictEnv = "HOLT_TEST_ROOT"

// RequireRoot skips a test that runs without root. Under make test and in CI, it fails the test instead.
func RequireRoot(t testing.TB) {
	t.Helper()
	switch {
	case os.Geteuid() == 0:
	case os.Getenv(strictEnv) != "":
		t.Fatal("this test needs root: run make test as root, or run make check")
	default:
		t.Skip("needs root")
	}
}
