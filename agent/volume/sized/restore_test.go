package sized_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/agent/volume/sized"
	"github.com/holt-project/holt/agent/volume/sized/sizedtest"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/testkit"
)

// These tests use the block volume "v", whose text is at the beginning of its image.
const blockSize = 4 * mib

func copyOn(node string, id int64, state copies.State) copies.Copy {
	return copies.Copy{Node: node, ID: id, State: state, Size: blockSize}
}

func newCopy(id int64, state copies.State) copies.Copy {
	return copies.Copy{Node: here, ID: id, State: state}
}

// restore replaces the record.
func (n *node) restore(all ...copies.Copy) {
	n.Create("v", copies.Spec{Request: blockSize, Capacity: blockSize, Copies: all})
}

// withData returns a node whose Current copy has this ID, and the text "kept".
func withData(t *testing.T, id int64, configure ...func(*sized.Config)) *node {
	n := newNode(t, "ext4", 64*mib, configure...)
	n.make("v", copies.Spec{Request: blockSize, Copies: []copies.Copy{newCopy(id, copies.Current)}})
	n.write(n.ImagePath("v"), "kept", os.O_SYNC)
	return n
}

// asTarget returns a node that is the target #2 of a move, after the transfer has written "kept" and returned result.
func asTarget(t *testing.T, result error) *node {
	n := newNode(t, "ext4", 64*mib)
	n.restore(copyOn("there", 1, copies.Current), newCopy(2, copies.Joining))
	err := n.ReceiveImage(t.Context(), "v", func(file string) error {
		n.write(file, "kept", os.O_SYNC)
		return result
	})
	if !errors.Is(err, result) {
		t.Fatal(err)
	}
	return n
}

// asSource returns a node that is the source #1 of a move to the target #2, after the transfer has returned result.
func asSource(t *testing.T, target string, result error, configure ...func(*sized.Config)) *node {
	n := withData(t, 1, configure...)
	n.restore(copyOn(here, 1, copies.Current), copyOn(target, 2, copies.Joining))
	if err := n.SendImage(t.Context(), "v", func(string) error { return result }); !errors.Is(err, result) {
		t.Fatal(err)
	}
	return n
}

func (n *node) touch() {
	n.Helper()
	n.use("a", "v")
	n.release("a", "v")
}

// awaitUnclaimed waits until the record has given up the copy, and checks that the data is intact and listed.
func (n *node) awaitUnclaimed() {
	n.Helper()
	n.await("the record has given up the copy", func() bool { return n.Spec("v").On(here) == nil })
	n.wantText(n.ImagePath("v"), "kept")
	n.await("the image is listed as unclaimed", func() bool {
		all, err := n.Scan()
		return err == nil && len(all) == 1 && all[0].Unclaimed
	})
}

var errBroken = errors.New("the stream broke")

func TestAMoveDoesNotOverwriteAnImage(t *testing.T) {
	for _, id := range []int64{1, 2, 3} {
		for _, sawNoRecord := range []bool{true, false} {
			t.Run(fmt.Sprintf("ID %d, saw no record %t", id, sawNoRecord), func(t *testing.T) {
				n := withData(t, id)
				if sawNoRecord {
					n.restore(copyOn("there", 1, copies.Current))
					n.awaitUnclaimed()
				}
				n.restore(copyOn("there", 1, copies.Current), newCopy(2, copies.Joining))
				n.awaitProblem("v", "already has other data")
				n.wantError(n.ReceiveImage(t.Context(), "v", func(string) error { return nil }), "already has other data")
				n.Change("v", func(v *copies.VolumeCopies) { v.Spec.CancelMove("there") })
				n.awaitUnclaimed()
			})
		}
	}
}

func TestABackupFromTheMiddleOfAMoveErasesNothing(t *testing.T) {
	for _, id := range []int64{1, 2, 3} {
		for name, next := range map[string]func(*copies.VolumeCopies){
			"deleted":  func(v *copies.VolumeCopies) { v.DeletionTimestamp = new(metav1.Now()) },
			"canceled": func(v *copies.VolumeCopies) { v.Spec.CancelMove("there") },
		} {
			t.Run(fmt.Sprintf("ID %d, %s", id, name), func(t *testing.T) {
				n := asTarget(t, nil)
				n.restore(copyOn(here, 2, copies.Current))
				n.touch()
				n.restore(copyOn("there", 4, copies.Current), copyOn(here, id, copies.Joining))
				n.wantError(n.ReceiveImage(t.Context(), "v", func(string) error { return nil }), "does not overwrite")
				n.Change("v", next)
				n.awaitUnclaimed()
			})
		}
	}
}

func TestACanceledMoveLeavesNothingOnItsTarget(t *testing.T) {
	for _, result := range []error{nil, errBroken} {
		t.Run(fmt.Sprint(result), func(t *testing.T) {
			n := asTarget(t, result)
			n.Start(true)
			n.Change("v", func(v *copies.VolumeCopies) { v.Spec.CancelMove("there") })
			n.awaitRemoved("v")
		})
	}
}

func TestACompleteTargetStaysUnlessItsOwnSourceHasTheData(t *testing.T) {
	for name, all := range map[string][]copies.Copy{
		"no record":      {copyOn("there", 1, copies.Current)},
		"another source": {copyOn("third", 1, copies.Current), copyOn(here, 2, copies.Retired)},
		"another move":   {copyOn("there", 1, copies.Current), copyOn(here, 3, copies.Retired)},
	} {
		t.Run(name, func(t *testing.T) {
			n := asTarget(t, nil)
			n.restore(all...)
			n.awaitUnclaimed()
		})
	}
}

func TestAnIncompleteTargetIsNeitherServedNorListed(t *testing.T) {
	n := asTarget(t, errBroken)
	n.restore(copyOn(here, 2, copies.Current))
	n.refuses("v", "incomplete target")
	n.await("the copy has failed", func() bool { return n.Spec("v").On(here).Failed })
	if all, err := n.Scan(); len(all) > 0 || err != nil {
		t.Errorf("the node lists %+v, %v", all, err)
	}
	n.restore(copyOn("there", 1, copies.Current))
	n.await("the image is erased", func() bool {
		_, err := os.Stat(n.Dir("v"))
		return os.IsNotExist(err)
	})
}

func TestAFinishedMoveLeavesNothingOnItsSource(t *testing.T) {
	t.Run("in use", func(t *testing.T) {
		n := asSource(t, "there", nil)
		n.Start(true)
		n.Change("v", func(v *copies.VolumeCopies) { v.Spec.FinishMove(2) })
		n.awaitRemoved("v")
	})
	t.Run("deleted while the source was off", func(t *testing.T) {
		n := asSource(t, "there", nil)
		n.Stop()
		n.restore(copyOn(here, 1, copies.Retired))
		n.delete("v")
		n.Start(true)
		n.awaitRemoved("v")
	})
}

func TestASourceStaysWithoutProofThatTheTargetHasItsData(t *testing.T) {
	for name, c := range map[string]struct {
		sentTo    string
		result    error
		meanwhile func(*node)
		peer      copies.Copy
	}{
		"not sent in full":      {"there", errBroken, nil, copyOn("there", 2, copies.Current)},
		"sent to another node":  {"third", nil, nil, copyOn("there", 2, copies.Current)},
		"sent to another copy":  {"there", nil, nil, copyOn("there", 3, copies.Current)},
		"the target is removed": {sizedtest.Removed, nil, nil, copyOn(sizedtest.Removed, 2, copies.Current)},
		"used since": {"there", nil, func(n *node) {
			n.restore(copyOn(here, 1, copies.Current))
			n.touch()
		}, copyOn("there", 2, copies.Current)},
		"canceled since": {"there", nil, func(n *node) {
			testkit.Must(n.T, n.KeepImage(n.Context(), "v", func() error { return nil }))
		}, copyOn("there", 2, copies.Current)},
	} {
		t.Run(name, func(t *testing.T) {
			n := asSource(t, c.sentTo, c.result)
			if c.meanwhile != nil {
				c.meanwhile(n)
			}
			n.restore(copyOn(here, 1, copies.Retired), c.peer)
			n.awaitUnclaimed()
		})
	}
}

func TestASourceWithoutItsImageDoesNotCancelAMove(t *testing.T) {
	n := newNode(t, "ext4", 64*mib)
	n.restore(copyOn(here, 1, copies.Current), copyOn("there", 2, copies.Joining))
	err := n.KeepImage(t.Context(), "v", func() error { return errors.New("the move was canceled") })
	n.wantError(err, "is missing on this node")
}

func TestAStaleWatchErasesNothing(t *testing.T) {
	reads := make(chan struct{}, 1)
	n := withData(t, 1, func(c *sized.Config) { c.API = afterGet{c.API, reads} })
	stale, err := n.Get(t.Context(), "v")
	testkit.Must(t, err)
	n.Start(true) // no step of the first agent is left
	stale.DeletionTimestamp = new(metav1.Now())
	n.Observe(nil, stale)
	<-reads
	<-reads // the first attempt has finished
	n.wantText(n.ImagePath("v"), "kept")
}

// afterGet is an API that signals each Get.
type afterGet struct {
	sized.API
	reads chan struct{}
}

func (a afterGet) Get(ctx context.Context, name string) (*copies.VolumeCopies, error) {
	select {
	case a.reads <- struct{}{}:
	default:
	}
	return a.API.Get(ctx, name)
}

// withReplica returns a node whose replica has this ID, and the text "kept".
func withReplica(t *testing.T, id int64) *node {
	n := newNode(t, "ext4", 64*mib, func(c *sized.Config) { c.Mirror = &mirror{dir: c.Dir} })
	n.restoreMirror(false, newCopy(id, copies.Stale), copyOn("there", 9, copies.Current))
	n.awaitImage()
	n.write(n.ImagePath("v"), "kept", os.O_SYNC)
	return n
}

func (n *node) restoreMirror(restored bool, all ...copies.Copy) {
	n.Create("v", copies.Spec{Request: blockSize, Copies: all, Mirror: &copies.Mirror{Primary: "there", Restored: restored}})
}

func (n *node) awaitImage() {
	n.Helper()
	n.await("the copy has an image", func() bool { return n.Spec("v").On(here).Size > 0 })
}

func TestAReplacementInABackupErasesNoReplica(t *testing.T) {
	for _, id := range []int64{2, 3, 4} {
		t.Run(fmt.Sprint(id), func(t *testing.T) {
			n := withReplica(t, id)
			n.restoreMirror(true, newCopy(3, copies.Stale), copyOn("there", 1, copies.Current))
			n.awaitImage()
			n.wantText(n.ImagePath("v"), "kept")
		})
	}
}

func TestANewReplicaWaitsUntilOtherDataIsErased(t *testing.T) {
	for _, id := range []int64{2, 3, 4} {
		t.Run(fmt.Sprint(id), func(t *testing.T) {
			n := withReplica(t, id)
			n.wantError(n.Erase(t.Context(), "v"), "is using the disk image")
			if id <= 3 { // a higher ID is enough to tell that the image is other data
				n.restoreMirror(false, copyOn("third", 2, copies.Current), copyOn("there", 1, copies.Current))
				n.awaitUnclaimed()
			}
			n.restoreMirror(false, newCopy(3, copies.Stale), copyOn("there", 1, copies.Current))
			n.awaitProblem("v", "already has other data")
			n.wantText(n.ImagePath("v"), "kept")
			testkit.Must(t, n.Erase(t.Context(), "v"))
			n.awaitImage()
			n.wantText(n.ImagePath("v"), "\x00\x00\x00\x00")
		})
	}
}

// With the metadata of an earlier replica, DRBD would take the new, empty image for one that needs only the latest writes.
func TestANewReplicaInheritsNothingFromAMissingImage(t *testing.T) {
	for name, lost := range map[string][]string{
		"image":           {"image"},
		"image and state": {"image", "copy.json"},
	} {
		t.Run(name, func(t *testing.T) {
			n := withReplica(t, 2)
			n.Stop()
			metadata := filepath.Join(n.Dir("v"), "drbd")
			n.write(metadata, "up to date", 0)
			for _, file := range lost {
				testkit.Must(t, os.Remove(filepath.Join(n.Dir("v"), file)))
			}
			n.restoreMirror(false, newCopy(10, copies.Stale), copyOn("there", 9, copies.Current))
			n.Start(true)
			n.awaitImage()
			if _, err := os.Stat(metadata); !os.IsNotExist(err) {
				t.Errorf("the new replica has the old metadata: %v", err)
			}
		})
	}
}

func TestARetiredReplicaStaysIfItMayBeTheLastOrTheNewest(t *testing.T) {
	for name, all := range map[string][]copies.Copy{
		"newer than the record": {copyOn(here, 1, copies.Retired), copyOn("there", 3, copies.Current)},
		"the others are gone":   {copyOn(here, 2, copies.Retired), copyOn(sizedtest.Removed, 3, copies.Current)},
	} {
		t.Run(name, func(t *testing.T) {
			n := withReplica(t, 2)
			n.restoreMirror(false, all...)
			n.awaitUnclaimed()
		})
	}
}

// trash is a sized.Trash that is turned on.
type trash struct {
	erase func(context.Context, string) error
	mu    sync.Mutex
	names []string // oldest first; guarded by mu
	sizes map[string]int64
}

func (t *trash) Put(_ context.Context, record *copies.VolumeCopies) (bool, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !slices.Contains(t.names, record.Name) {
		t.names = append(t.names, record.Name)
	}
	t.sizes[record.Name] = record.Spec.Request
	return true, nil
}

func (t *trash) content() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.names)
}

func (t *trash) Has(name string) bool { return slices.Contains(t.content(), name) }

func (t *trash) Bytes(string) (sum int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, name := range t.names {
		sum += t.sizes[name]
	}
	return sum
}

func (t *trash) MakeRoom(ctx context.Context, _ string, enough func() bool) {
	for _, name := range t.content() {
		if enough() || t.erase(ctx, name) != nil {
			return
		}
		t.mu.Lock()
		t.names = t.names[1:]
		t.mu.Unlock()
	}
	enough()
}

func newTrashNode(t *testing.T) (*node, *trash) {
	bin := &trash{sizes: map[string]int64{}}
	n := newNode(t, "ext4", 64*mib, func(c *sized.Config) { c.Trash = bin })
	bin.erase = n.Erase
	return n, bin
}

func (n *node) trash(name string, size int64) {
	n.Helper()
	n.make(name, copies.Spec{Request: size})
	n.write(n.ImagePath(name), "kept", os.O_SYNC)
	n.delete(name)
	n.await("the record has given up the copy", func() bool { return n.Spec(name).On(here) == nil })
}

func TestARestoredRecordFindsItsImageInTheTrash(t *testing.T) {
	n, bin := newTrashNode(t)
	n.trash("v", blockSize)
	if !bin.Has("v") || n.isOpen("v") {
		t.Fatalf("the trash has %v", bin.content())
	}
	n.Start(true)
	n.restore(copyOn(here, 1, copies.Current))
	n.wantText(n.use("a", "v"), "kept")
	if events := n.Events(); len(events) > 0 {
		t.Errorf("the Events are %v", events)
	}
}

func TestANewImageTakesOnlyTheTrashThatItNeeds(t *testing.T) {
	n, bin := newTrashNode(t)
	n.trash("older", 20*mib)
	n.trash("newer", 20*mib)
	n.Create("huge", copies.Spec{Request: 128 * mib})
	n.awaitProblem("huge", "cannot allocate")
	n.wantText(n.ImagePath("older"), "kept")

	n.make("v", copies.Spec{Request: 24 * mib})
	if got := bin.content(); !slices.Equal(got, []string{"newer"}) {
		t.Errorf("the trash has %v", got)
	}
	n.wantText(n.ImagePath("newer"), "kept")
	n.await("the offer includes the trash", func() bool { return n.Offer().Bytes > 44*mib })
}

func TestLeftoversOfACrashAreRemovedWithoutARecord(t *testing.T) {
	n, _ := newTrashNode(t)
	n.trash("erased", blockSize)
	n.Stop()
	testkit.Must(t, os.Remove(n.ImagePath("erased")))
	half := filepath.Join(n.Dir("created"), "image.new")
	testkit.Must(t, os.Mkdir(n.Dir("created"), 0o700))
	n.write(half, "half", 0)
	n.Start(true)
	for _, path := range []string{n.Dir("erased"), half} {
		n.await(path+" is removed", func() bool {
			_, err := os.Stat(path)
			return os.IsNotExist(err)
		})
	}
}

// lateWatch tells the agent about a dropped record only after the agent has asked the server for that record.
type lateWatch struct {
	sized.API
	notFound func()
}

func (w lateWatch) Get(ctx context.Context, name string) (*copies.VolumeCopies, error) {
	record, err := w.API.Get(ctx, name)
	if apierrors.IsNotFound(err) {
		w.notFound()
	}
	return record, err
}

func TestAnImageCanBeRenamedBeforeTheAgentHasNoticedARestore(t *testing.T) {
	asked := make(chan struct{})
	n := withData(t, 1, func(cfg *sized.Config) { cfg.API = lateWatch{cfg.API, sync.OnceFunc(func() { close(asked) })} })
	n.wantError(n.Rename(t.Context(), "v", "adopted"), "using the disk image")

	record := n.Forget("v")
	renamed := make(chan error, 1)
	go func() { renamed <- n.Rename(t.Context(), "v", "adopted") }()
	select {
	case err := <-renamed:
		t.Fatalf("Rename did not wait for the agent's records: %v", err)
	case <-asked:
	}
	n.Observe(record, nil)
	testkit.Must(t, <-renamed)
	n.wantText(n.ImagePath("adopted"), "kept")
}
