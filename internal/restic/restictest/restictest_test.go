package restictest

import (
	"path/filepath"
	"testing"

	"github.com/holt-project/holt/internal/restic/program"
)

func TestParallelTestsFindTheRepositorysRestic(t *testing.T) {
	for _, name := range []string{"first", "second"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			Require(t)
			want, _ := filepath.Abs("../../../bin/restic")
			if got, err := program.Find(t.Context(), t.TempDir()); err != nil || got != want {
				t.Errorf("got %q, %v; want %q", got, err, want)
			}
		})
	}
}
