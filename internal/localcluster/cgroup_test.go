package localcluster

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/internal/testkit"
)

func TestAStuckFreezerStartsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		mount := t.TempDir()
		file := filepath.Join(mount, "freezer.state")
		// A write does not truncate the file, so it cannot read FROZEN until the fake kernel has seen a thaw.
		testkit.Must(t, os.WriteFile(file, []byte("FREEZING"), 0o600))
		go func() {
			for sleep.For(ctx, 7*time.Millisecond) {
				state, _ := os.ReadFile(file)
				if strings.HasPrefix(string(state), "THAWED") {
					_ = os.Truncate(file, 0)
				}
			}
		}()
		testkit.Must(t, cgroups{{mount: mount, freezer: true}}.freeze(ctx, ""))
	})
}
