package sized_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/agent/volume/sized"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/linux/loop"
	"github.com/holt-project/holt/internal/testkit"
)

// mirror has no peer. Its device is the image's loop device.
type mirror struct {
	dir                  string
	kept                 atomic.Pointer[copies.VolumeCopies]
	slow                 atomic.Int32 // the number of Opens that fail before one succeeds
	waits, stuck         atomic.Bool  // Open and Close fail
	blocks, blocked      atomic.Bool  // Open waits for the end of its context
	closes, drops, kills atomic.Int32
}

func (m *mirror) Keep(record *copies.VolumeCopies) { m.kept.Store(record) }

func (m *mirror) Open(ctx context.Context, name string) (string, error) {
	if m.blocks.Load() {
		m.blocked.Store(true)
		<-ctx.Done()
		return "", ctx.Err()
	}
	if m.waits.Load() || m.slow.Add(-1) >= 0 {
		return "", errors.New("the peer is away")
	}
	device, err := loop.Attach(filepath.Join(m.dir, name, "image"))
	return device, errors.Join(err, loop.Resize(device))
}

func (m *mirror) Close(_ context.Context, name string) error {
	m.closes.Add(1)
	if m.stuck.Load() {
		return errors.New("the device is busy")
	}
	return loop.Detach(filepath.Join(m.dir, name, "image"))
}

func (m *mirror) Drop(context.Context, string) error {
	m.drops.Add(1)
	return nil
}

func newMirrorNode(t *testing.T) (*node, *mirror) {
	m := &mirror{}
	n := newNode(t, "ext4", 128*mib, func(c *sized.Config) {
		m.dir = c.Dir
		c.Mirror = m
		c.Kill = func(types.UID) error {
			m.kills.Add(1)
			return nil
		}
	})
	n.Create("v", replicated(""))
	n.await("the mirror has the record", func() bool { return m.kept.Load() != nil })
	return n, m
}

func replicated(source string) copies.Spec {
	return copies.Spec{Request: 16 * mib, FSType: "ext4", Source: source, Mirror: &copies.Mirror{Primary: here},
		Copies: []copies.Copy{{Node: here, ID: 1, State: copies.Current}, {Node: "there", ID: 2, State: copies.Stale}}}
}

func TestAReplicatedVolumeIsFormattedOnceThroughItsMirror(t *testing.T) {
	n, m := newMirrorNode(t)
	if formatted, _ := diskimage.Formatted(n.ImagePath("v")); formatted || m.kept.Load().Spec.Capacity > 0 {
		t.Fatal("the image was formatted behind the mirror")
	}
	m.waits.Store(true)
	_, err := n.tryUse("a", "v")
	n.wantError(err, "the peer is away")
	if !n.Used("v") || m.closes.Load() > 0 {
		t.Fatal("a waiting pod does not keep the volume")
	}
	m.waits.Store(false)
	n.write(n.use("a", "v"), "kept", 0)
	if n.Spec("v").Capacity != 16*mib {
		t.Fatal("a pod writes before the record has a Capacity")
	}
	n.make("snapshot", copies.Spec{Request: 16 * mib, FSType: "ext4", Source: "v", Snapshot: true, MayPause: true})
	n.make("restored", replicated("snapshot"))
	n.wantText(n.use("b", "restored"), "kept")
	n.release("a", "v")

	// As on the peer, after a restore of the first record.
	n.Stop()
	testkit.Must(t, os.Remove(filepath.Join(n.Dir("v"), "copy.json")))
	n.Create("v", replicated(""))
	n.resize("v", 32*mib)
	n.Start(true)
	n.wantText(n.use("a", "v"), "kept")
	n.awaitCapacity("v", 32*mib)
}

func TestAHolderWaitsForASlowPromotion(t *testing.T) {
	n, m := newMirrorNode(t)
	m.slow.Store(2)
	_, release, err := n.Hold(t.Context(), "v", true)
	testkit.Must(t, err)
	testkit.Must(t, release())
}

func TestAnAbortedVolumeIsClosedBeforeItsNextPod(t *testing.T) {
	n, m := newMirrorNode(t)
	n.use("a", "v")
	n.use("b", "v")
	testkit.Must(t, n.Abort("v"))
	if m.kills.Load() != 2 {
		t.Fatalf("%d pods were killed", m.kills.Load())
	}
	n.Start(true)
	if n.Aborted("a") != "v" || n.Aborted("c") != "" {
		t.Fatal("the next agent does not know the aborted pods")
	}
	n.release("a", "v")
	n.refuses("v", sized.ErrAborted.Error())
	m.stuck.Store(true)
	n.wantError(n.Release(t.Context(), "b", "v"), "the device is busy")
	n.refuses("v", "the device is busy")
	m.stuck.Store(false)
	n.release("b", "v")

	_, release, err := n.Hold(t.Context(), "v", true)
	testkit.Must(t, errors.Join(err, n.Abort("v")))
	n.wantError(release(), sized.ErrAborted.Error())
	n.use("c", "v")
	if n.Aborted("c") != "" {
		t.Error("a new pod is aborted")
	}
}

func TestAReplacedCopyBeginsAnewOrIsRemoved(t *testing.T) {
	n, m := newMirrorNode(t)
	n.use("a", "v")
	metadata := filepath.Join(n.Dir("v"), "metadata")
	n.write(metadata, "old", 0)
	n.Change("v", func(v *copies.VolumeCopies) {
		v.Spec.On("there").Size = 24 * mib
		v.Spec.AcceptLoss("there", "")
	})
	n.await("the lost volume's pod is killed", func() bool { return m.kills.Load() > 0 && m.drops.Load() > 0 })
	n.wantText(metadata, "old")
	n.release("a", "v")
	n.await("the copy is as large as its peer", func() bool { return n.Spec("v").On(here).Size == 24*mib })
	_, err := os.Stat(metadata)
	if formatted, _ := diskimage.Formatted(n.ImagePath("v")); formatted || err == nil {
		t.Error("the new copy has the old files")
	}
	n.refuses("v", "copy is Stale")

	drops := m.drops.Load()
	n.Change("v", func(v *copies.VolumeCopies) { v.Spec.Replace(here, "third", "") })
	n.await("the Retired copy is dropped", func() bool { return m.drops.Load() > drops })
	n.wantReserved("v")
	n.Change("v", func(v *copies.VolumeCopies) { v.Spec.ConfirmPeer("there") })
	n.awaitRemoved("v")
}

// A restored record can list a replica that has moved away since. DRBD gets a device for it before it finds the image missing.
func TestAReplicaWithoutFilesIsDroppedWithItsRecord(t *testing.T) {
	n, m := newMirrorNode(t)
	n.Stop()
	testkit.Must(t, os.RemoveAll(n.Dir("v")))
	n.Start(true)
	drops := m.drops.Load()
	n.Change("v", func(v *copies.VolumeCopies) { v.Spec.On(here).Node = "third" })
	n.await("the mirror has dropped the volume", func() bool { return m.drops.Load() > drops })
}

func TestAWaitingPodIsWokenWhenTheMirrorOpens(t *testing.T) {
	n, m := newMirrorNode(t)
	m.waits.Store(true)
	_, err := n.tryUse("a", "v")
	n.wantError(err, "the peer is away")
	woken := func() bool {
		select {
		case <-sized.RetrySignal(err):
			return true
		default:
			return false
		}
	}
	if woken() {
		t.Fatal("the pod is woken without a change")
	}
	m.waits.Store(false)
	n.await("the pod is woken", woken)
	n.use("a", "v")
}

func TestWaitingPodsEndWhileOpenBlocks(t *testing.T) {
	n, m := newMirrorNode(t)
	m.waits.Store(true)
	for _, pod := range []types.UID{"a", "b"} {
		_, err := n.tryUse(pod, "v")
		n.wantError(err, "the peer is away")
	}
	m.blocks.Store(true)
	n.await("Open blocks", m.blocked.Load)
	n.makeSmall("other", "ext4")
	n.use("c", "other")
	n.release("a", "v")
	n.release("b", "v")
	if n.Used("v") {
		t.Error("the volume is in use without a pod")
	}
}

// afterUpdate is an API that calls a function after each successful Update, before the worker goes on.
type afterUpdate struct {
	sized.API
	call func(*copies.VolumeCopies)
}

func (a afterUpdate) Update(ctx context.Context, record *copies.VolumeCopies) error {
	if err := a.API.Update(ctx, record); err != nil {
		return err
	}
	a.call(record)
	return nil
}

func TestACopyThatIsRetiredRightAfterItsRebuildIsDropped(t *testing.T) {
	n, m := newMirrorNode(t)
	n.await("the first copy is made", func() bool { return n.Spec("v").On(here).Size > 0 })
	var dropsWhenRetired atomic.Pointer[int32]
	retire := func(record *copies.VolumeCopies) {
		own := record.Spec.On(here)
		if own.State == copies.Stale && own.Size > 0 {
			dropsWhenRetired.Store(new(m.drops.Load()))
			n.Change("v", func(v *copies.VolumeCopies) { v.Spec.Replace(here, "third", "") })
		}
	}
	n.Stop()
	n.Config.API = afterUpdate{n.Config.API, retire}
	n.Start(true)

	n.Change("v", func(v *copies.VolumeCopies) {
		v.Spec.On("there").Size = 16 * mib
		v.Spec.AcceptLoss("there", "")
	})
	n.await("the new copy is Retired", func() bool { return dropsWhenRetired.Load() != nil })
	n.await("the Retired copy is dropped", func() bool { return m.drops.Load() > *dropsWhenRetired.Load() })
}
