package harness

import (
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

// RequirePrograms begins a test that runs the built programs. It skips the test under -short, and applies testkit.RequireRoot.
func RequirePrograms(t testing.TB) Programs {
	t.Helper()
	if testing.Short() {
		t.Skip("needs the built programs: run make e2e")
	}
	testkit.RequireRoot(t)
	p, err := FindPrograms()
	if err != nil {
		t.Fatal(err)
	}
	return p
}
