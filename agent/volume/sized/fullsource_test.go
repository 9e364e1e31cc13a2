package sized_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/testkit"
)

// asFullSource is asSource on a disk that has no room for the marker. The disk has room again afterwards.
func asFullSource(t *testing.T) *node {
	n := withData(t, 1)
	n.restore(copyOn(here, 1, copies.Current), copyOn("there", 2, copies.Joining))
	ballast, err := os.Create(filepath.Join(n.Config.Dir, "ballast"))
	testkit.Must(t, err)
	defer ballast.Close()
	for _, size := range []int{mib, 1024, 1024} { // each sync can return blocks that the file system had set aside
		var err error
		for err == nil {
			_, err = ballast.Write(make([]byte, size))
		}
		if !datadir.IsFull(err) {
			t.Fatal(err)
		}
		testkit.Must(t, ballast.Sync())
	}
	testkit.Must(t, n.SendImage(t.Context(), "v", func(string) error { return nil }))
	if _, err := os.Stat(filepath.Join(n.Dir("v"), "leaving")); err == nil {
		t.Fatal("the disk had room for the marker")
	}
	testkit.Must(t, ballast.Truncate(0))
	return n
}

func TestTheSourceOfAMoveOffAFullDiskIsErasedUnlessItMayHaveChanged(t *testing.T) {
	for _, between := range []string{"nothing", "a pod", "a restart"} {
		t.Run(fmt.Sprint("after ", between), func(t *testing.T) {
			n := asFullSource(t)
			switch between {
			case "a pod":
				n.restore(copyOn(here, 1, copies.Current))
				n.touch()
			case "a restart":
				n.Start(true)
			}
			n.restore(copyOn(here, 1, copies.Retired), copyOn("there", 2, copies.Current))
			if between == "nothing" {
				n.awaitRemoved("v")
			} else {
				n.awaitUnclaimed()
			}
		})
	}
}
