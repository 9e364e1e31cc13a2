package transfer

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/testkit"
)

// newFullWorld returns a world in which node a has no free block, and cannot create a directory either.
func newFullWorld(t *testing.T) *world {
	testkit.RequireRoot(t)
	w := newWorld(t)
	testkit.Must(t, unix.Mount("tmpfs", w.a.Dir, "tmpfs", 0, "size=1m,nr_inodes=16"))
	dir := w.a.Dir
	t.Cleanup(func() { testkit.Must(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	testkit.Must(t, os.Mkdir(filepath.Join(dir, "v"), 0o777))
	w.write()
	if err := os.WriteFile(filepath.Join(dir, "ballast"), make([]byte, mib), 0o600); !datadir.IsFull(err) {
		t.Fatalf("filling the disk: %v", err)
	}
	for i := range 16 {
		if err := os.Mkdir(filepath.Join(dir, fmt.Sprint("ballast", i)), 0o700); datadir.IsFull(err) {
			return w
		}
	}
	t.Fatal("the disk still has inodes")
	return nil
}

func TestAMoveFreesAFullDisk(t *testing.T) {
	for name, c := range map[string]struct {
		afterSwitch func(*world)
		holders     []string
	}{
		"undisturbed": {func(*world) {}, []string{"b"}},
		"restart":     {func(w *world) { w.a.unsaved.Clear() }, []string{"a", "b"}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newFullWorld(t)
			w.announce()
			w.receive()
			w.finish()
			c.afterSwitch(w)
			w.settle(w.a, w.b)
			w.wantHolders(c.holders...)
			w.wantSettled()
			if w.a.hasBegun(dirV) {
				t.Error("the source still remembers the move")
			}
		})
	}
}

func TestAPodWithdrawsThePermissionToEraseOnAFullDisk(t *testing.T) {
	checkThatAPodWithdrawsThePermissionToErase(t, newFullWorld(t))
}

func TestADiskImageCanBeSentFromAFullDisk(t *testing.T) {
	w := newFullWorld(t)
	image := subject{transfer.Image, "v"}
	testkit.Must(t, w.a.beginSending(image, localvolume.Move{}))
	if !w.a.hasBegun(image) {
		t.Error("an interrupted move would not be canceled")
	}
}
