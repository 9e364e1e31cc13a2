package inventory_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/releasedata"
)

func TestTrashOfEachRelease(t *testing.T) {
	releasedata.EachShop(t, func(t *testing.T, dir string) {
		synctest.Test(t, func(t *testing.T) {
			n := nodeIn(t, filepath.Join(dir, "agent"))
			isTrashed := func(d volumedata.Data) bool { return !d.Deleted.IsZero() }
			data := n.update().Data
			i := slices.IndexFunc(data, isTrashed)
			if i < 0 || data[i].Namespace != "default" || data[i].Claim != "trashed" {
				t.Fatalf("the trash lacks the PVC default/trashed: %s", n.report)
			}

			n.pass(23 * time.Hour)
			note, err := os.ReadFile(filepath.Join(n.path(data[i].Volume), "note"))
			testkit.Must(t, err)
			if strings.TrimSpace(string(note)) != releasedata.Note {
				t.Errorf("the note is %q", note)
			}
			n.pass(2 * time.Hour)
			if left := n.update().Data; len(left) != len(data)-1 || slices.ContainsFunc(left, isTrashed) {
				t.Errorf("exactly the trash should have expired, but the report is %s", n.report)
			}
		})
	})
}
