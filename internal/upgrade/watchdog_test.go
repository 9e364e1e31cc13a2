//go:build linux

package upgrade

import (
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/holt-project/holt/internal/testkit"
)

func TestTheWatchdogKeepsWatchingABinaryThatItCannotCheck(t *testing.T) {
	staging := stagingDir(t.TempDir())
	testkit.Must(t, os.WriteFile(staging.binary(), nil, 0o600))
	staged, err := os.Stat(staging.binary())
	testkit.Must(t, err)
	testkit.Must(t, os.Remove(staging.binary()))

	synctest.Test(t, func(t *testing.T) {
		running := trial{PID: os.Getppid()}
		if reason := awaitFailure(t.Context(), staging, running, staged); reason != "" {
			t.Errorf("a trial whose binary is gone has failed: %s", reason)
		}
		testkit.Must(t, os.Symlink(staging.binary(), staging.binary())) // Stat fails with ELOOP
		if reason := awaitFailure(t.Context(), staging, running, staged); !strings.Contains(reason, "did not stop") {
			t.Errorf("the reason is %q, want the timeout", reason)
		}
	})
}
