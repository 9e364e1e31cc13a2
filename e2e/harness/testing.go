package harness

import (
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

// RequirePrograms begins a test that runs the built programs. It applies testkit.Slow and testkit.RequireRoot.
func RequirePrograms(t testing.TB) Programs {
	t.Helper()
	testkit.Slow(t)
	testkit.RequireRoot(t)
	p, err := FindPrograms()
	if err != nil {
		t.Fatal(err)
	}
	return p
}
