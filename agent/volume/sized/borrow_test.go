package sized_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/agent/volume/sized"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/testkit"
)

// loan is a borrower that keeps a file open until it is recalled.
type loan struct {
	context.Context
	released chan error
}

// borrow checks that the volume's file says "kept".
func (n *node) borrow(name string) loan {
	n.Helper()
	path, borrowed, release, err := n.Borrow(n.Context(), name)
	testkit.Must(n.T, err)
	n.wantText(filepath.Join(path, "file"), "kept")
	file, err := os.Open(filepath.Join(path, "file"))
	testkit.Must(n.T, err)
	l := loan{borrowed, make(chan error, 1)}
	context.AfterFunc(borrowed, func() { l.released <- errors.Join(file.Close(), release()) })
	return l
}

func (n *node) wantRecalled(l loan, why string) {
	n.Helper()
	n.await("the borrower is recalled", func() bool { return l.Err() != nil })
	n.wantError(context.Cause(l), why)
	testkit.Must(n.T, <-l.released)
}

func (n *node) wantNoLoan(name, why string) {
	n.Helper()
	_, _, _, err := n.Borrow(n.Context(), name)
	n.wantError(err, why)
}

func (n *node) writeKept(name string) {
	n.write(n.use("writer", name), "kept", 0)
	n.release("writer", name)
}

func newLendingNode(t *testing.T) *node {
	n := newNode(t, "ext4", 128*mib)
	n.makeSmall("v", "ext4")
	n.writeKept("v")
	return n
}

func TestABorrowerKeepsAVolumeOpenAndSharesItWithPods(t *testing.T) {
	n := newLendingNode(t)
	path, borrowed, release, err := n.Borrow(t.Context(), "v")
	testkit.Must(t, err)
	n.makeSmall("other", "ext4") // gives the worker time to close the volume by mistake
	n.wantText(filepath.Join(path, "file"), "kept")
	testkit.Must(t, errors.Join(borrowed.Err(), release(), release()))
	n.await("the volume is closed", func() bool { return !n.isOpen("v") && !n.Used("v") })

	l := n.borrow("v")
	n.use("a", "v")
	n.use("b", "v")
	n.release("a", "v")
	if l.Err() != nil {
		t.Fatalf("the borrower does not share the volume with a pod: %v", context.Cause(l))
	}
	n.release("b", "v")
	if n.isOpen("v") {
		t.Error("the last pod has left the volume open")
	}
	n.wantRecalled(l, "last pod")
}

func TestABorrowerGivesWay(t *testing.T) {
	n := newLendingNode(t)
	l := n.borrow("v")
	testkit.Must(t, n.SendImage(t.Context(), "v", func(string) error {
		if n.isOpen("v") {
			t.Error("the image is sent while it is mounted")
		}
		n.wantNoLoan("v", "being moved, exported or imported")
		return nil
	}))
	n.wantRecalled(l, "being moved, exported or imported")

	l = n.borrow("v")
	_, err := n.Use(t.Context(), sized.Use{Pod: "a", Name: "v", Options: []string{"noatime"}})
	testkit.Must(t, err)
	n.wantRecalled(l, "mount options")
	n.release("a", "v")

	l = n.borrow("v")
	n.resize("v", 32*mib)
	n.awaitCapacity("v", 32*mib)
	if diskimage.GrowsMounted("ext4") {
		testkit.Must(t, l.Err())
		n.Stop()
		n.Start(true)
		n.wantRecalled(l, "agent is stopping")
	} else {
		n.wantRecalled(l, "to expand it")
	}

	l = n.borrow("v")
	n.Change("v", func(v *copies.VolumeCopies) { v.Annotations = map[string]string{volumedata.LastUsedOnAnnotation: "b"} })
	n.wantRecalled(l, "last used on node b")
	n.wantNoLoan("v", "last used on node b")
	n.Change("v", func(v *copies.VolumeCopies) { v.Annotations = nil })

	l = n.borrow("v")
	n.Change("v", func(v *copies.VolumeCopies) { v.Spec.BeginMove("there") })
	n.wantRecalled(l, "being moved")
	n.Change("v", func(v *copies.VolumeCopies) { v.Spec.Copies = v.Spec.Copies[:1] })

	l = n.borrow("v")
	n.delete("v")
	n.wantRecalled(l, "being deleted")
	n.awaitRemoved("v")
}

func TestALateBorrowerDelaysNobodyAndIsTold(t *testing.T) {
	n := newLendingNode(t)
	n.use("a", "v")
	_, _, release, err := n.Borrow(t.Context(), "v")
	testkit.Must(t, err)
	n.release("a", "v")
	n.wantError(release(), "closed while it was being read")
}

func TestBorrowingAReplicatedVolume(t *testing.T) {
	n, m := newMirrorNode(t)
	_, _, _, err := n.Borrow(t.Context(), "v")
	if formatted, _ := diskimage.Formatted(n.ImagePath("v")); formatted || !errors.Is(err, sized.ErrNoData) {
		t.Fatalf("borrowing a new volume returned %v; formatted: %t", err, formatted)
	}
	n.writeKept("v")

	m.slow.Store(2)
	l := n.borrow("v")
	if !n.Used("v") {
		t.Error("the mirror is not told about the borrower")
	}
	testkit.Must(t, n.Abort("v"))
	if err := <-l.released; !errors.Is(err, sized.ErrAborted) {
		t.Errorf("release after an abort returned %v", err)
	}

	l = n.borrow("v")
	n.Change("v", func(v *copies.VolumeCopies) { v.Spec.Mirror.Primary = "there" })
	n.wantRecalled(l, "node there is the volume's primary")
	n.await("the volume is closed", func() bool { return !n.Used("v") })
	n.wantNoLoan("v", "node there is the volume's primary")
}
