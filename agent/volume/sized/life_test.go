package sized_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/agent/volume/sized"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/testkit"
)

func TestAVolumeFromItsRecordToItsRemoval(t *testing.T) {
	for fsType, size := range least {
		t.Run(fsType, func(t *testing.T) {
			n := newNode(t, "ext4", 512*mib)
			n.Create("v", copies.Spec{Request: size, FSType: fsType})
			file := n.use("a", "v") // it waits for the image
			n.write(file, "kept", 0)
			n.wantText(n.use("b", "v"), "kept")
			before := n.sizeAt(file)
			n.release("a", "v")

			n.resize("v", size+32*mib)
			if !diskimage.GrowsMounted(fsType) {
				n.awaitProblem("v", "grows at its next mount")
				n.release("b", "v")
				file = n.use("b", "v")
			}
			n.awaitCapacity("v", size+32*mib)
			if grown := n.sizeAt(file) - before; grown < 28*mib {
				t.Errorf("the volume has grown by %d bytes", grown)
			}
			n.wantText(file, "kept")
			n.wantReserved("v")

			n.delete("v")
			n.awaitProblem("v", "cannot be removed while it is in use")
			n.refuses("v", "being deleted")
			n.release("b", "v")
			if n.Used("v") {
				t.Error("the volume is in use after its last pod")
			}
			n.awaitRemoved("v")
		})
	}
}

func TestAFullVolumeAndAFullHostHarmNoOtherVolume(t *testing.T) {
	n := newNode(t, "ext4", 96*mib)
	n.makeSmall("full", "ext4")
	n.makeSmall("other", "ext4")
	full := n.use("a", "full")
	other := n.use("b", "other")
	if entries, _ := os.ReadDir(filepath.Dir(full)); len(entries) > 0 {
		t.Errorf("a new volume has %v", entries)
	}
	if err := fill(full); !errors.Is(err, unix.ENOSPC) {
		t.Fatalf("the writer gets %v", err)
	}
	_ = exec.Command("fstrim", filepath.Dir(other)).Run() // the device refuses it
	n.wantReserved("other")
	ballast := filepath.Join(n.host.dir, "ballast")
	n.wantError(fill(ballast), "no space left")
	if err := fill(other); !errors.Is(err, unix.ENOSPC) {
		t.Fatalf("on a full host, the writer gets %v", err)
	}
	n.release("b", "other")
	n.wantText(n.use("c", "other"), "xxx")

	n.Create("late", copies.Spec{Request: 16 * mib, FSType: "ext4"})
	n.await("the new volume has a problem", func() bool { return n.Spec("late").On(here).Problem != "" })
	n.refuses("late", "space")
	testkit.Must(t, os.Remove(ballast))
	n.awaitCapacity("late", 16*mib)
}

func TestSyncedWritesSurviveAPowerCut(t *testing.T) {
	for _, fsType := range []string{"ext4", "xfs"} {
		t.Run(fsType, func(t *testing.T) {
			n := newNode(t, "ext4", 400*mib)
			n.makeSmall("v", fsType)
			n.write(n.use("a", "v"), "synced", os.O_SYNC)
			disk, err := os.Open(n.host.dir)
			testkit.Must(t, err)
			const shutdown = 0x8004587d // EXT4_IOC_SHUTDOWN
			const withoutFlush = 2
			testkit.Must(t, errors.Join(unix.IoctlSetPointerInt(int(disk.Fd()), shutdown, withoutFlush), disk.Close()))
			n.Reboot()
			n.host.unmount(t)
			n.host.mount(t)
			n.Start(true)
			n.wantText(n.use("a", "v"), "synced")
		})
	}
}

func TestTheNextAgentNeedsNoServerToFindAndReleaseVolumes(t *testing.T) {
	n := newNode(t, "ext4", 64*mib)
	n.makeSmall("v", "ext4")
	n.makeSmall("held", "ext4")
	file := n.use("a", "v")
	_, _, err := n.Hold(t.Context(), "held", false)
	testkit.Must(t, err)
	n.Start(false)
	n.await("the volume without a user is closed", func() bool { return !n.isOpen("held") })
	n.write(file, "kept", 0)
	if !slices.Equal(n.Uses("a"), []string{"v"}) || len(n.Pods()) != 1 || !n.isOpen("v") {
		t.Fatalf("the pod uses %v, and the pods are %v", n.Uses("a"), n.Pods())
	}
	n.release("a", "v")
	if n.isOpen("v") || len(n.Pods()) > 0 {
		t.Error("the volume stays open")
	}
}

func TestAMissingImageIsNotMadeAgain(t *testing.T) {
	n := newNode(t, "ext4", 64*mib)
	n.makeSmall("v", "ext4")
	n.write(n.use("a", "v"), "kept", 0)
	n.release("a", "v")
	away := filepath.Join(n.host.dir, "away")
	testkit.Must(t, os.Rename(n.ImagePath("v"), away))
	n.refuses("v", "is missing")
	n.await("the copy has failed", func() bool { return n.Spec("v").On(here).Failed })
	n.awaitProblem("v", "whether another node has the data")
	testkit.Must(t, exec.Command("fallocate", "--dig-holes", away).Run()) // as cp does
	testkit.Must(t, os.Rename(away, n.ImagePath("v")))
	n.wantText(n.use("a", "v"), "kept")
	n.await("the copy is well", func() bool { return n.Spec("v").Serves(here) })
	n.wantReserved("v")
	if got := n.Events(); !slices.Equal(got, []string{"DiskImageLost"}) {
		t.Errorf("the Events are %v", got)
	}
}

func TestOldRecordsOfABackupDestroyNothing(t *testing.T) {
	n := newNode(t, "ext4", 64*mib)
	n.make("v", copies.Spec{Request: 24 * mib, FSType: "ext4", Copies: []copies.Copy{{Node: here, ID: 3, State: copies.Current}}})
	n.write(n.use("a", "v"), "kept", 0)
	n.release("a", "v")
	restore := func(all ...copies.Copy) { n.Create("v", copies.Spec{Request: 16 * mib, FSType: "ext4", Copies: all}) }

	restore(copies.Copy{Node: here, ID: 1, State: copies.Retired, Size: 16 * mib}, copies.Copy{Node: "there", ID: 2, State: copies.Current})
	n.await("the record has given up the copy", func() bool { return n.Spec("v").On(here) == nil })
	n.await("the Node has a Warning", func() bool { return slices.Contains(n.Events(), "DiskImageWithoutRecord") })
	n.refuses("v", "has no copy")
	restore(copies.Copy{Node: here, ID: 1, State: copies.Current})
	n.awaitCapacity("v", 24*mib)
	n.wantText(n.use("a", "v"), "kept")
	n.release("a", "v")
	restore(copies.Copy{Node: here, ID: 3, State: copies.Current}) // a later backup
	n.awaitCapacity("v", 24*mib)
	n.wantText(n.use("a", "v"), "kept")
}

func TestTheOfferLeavesTheEvictionThresholdFree(t *testing.T) {
	n := newNode(t, "ext4", 128*mib, func(c *sized.Config) { c.Headroom = func(capacity int64) int64 { return capacity / 2 } })
	n.await("the node has an offer", func() bool { return n.Offer().Bytes > 0 })
	offer := n.Offer()
	if offer.Bytes < 40*mib || offer.Bytes > 64*mib || offer.NoSized+offer.NoXFS != "" || offer.NoReplicated == "" {
		t.Fatalf("the offer is %+v", offer)
	}
	n.make("all", copies.Spec{Request: offer.Bytes, FSType: "ext4"})
	n.Create("more", copies.Spec{Request: 16 * mib, FSType: "ext4"})
	n.awaitProblem("more", "cannot allocate another 16 MiB")
	n.resize("all", offer.Bytes+16*mib)
	n.awaitProblem("all", "cannot allocate another 16 MiB")
	if now := n.Offer(); now != offer {
		t.Errorf("an image has changed the offer to %+v", now)
	}
	n.use("a", "all")
}

func TestRefusedPods(t *testing.T) {
	n := newNode(t, "ext4", 96*mib)
	n.makeSmall("v", "ext4")
	n.make("snapshot", copies.Spec{Request: 16 * mib, FSType: "ext4", Source: "v", Snapshot: true})
	n.Create("tiny", copies.Spec{Request: 16 * mib, FSType: "xfs"})
	for _, c := range []struct {
		use  sized.Use
		want string
	}{
		{sized.Use{Pod: "a", Name: "v", Options: []string{"noatime,nonsense=1"}}, "nonsense"},
		{sized.Use{Pod: "b", Name: "v", Alone: true}, "ReadWriteOncePod"},
		{sized.Use{Pod: "b", Name: "v", Block: true}, "volumeMode"},
		{sized.Use{Pod: "b", Name: "snapshot"}, "is a volume snapshot"},
		{sized.Use{Pod: "b", Name: "unknown"}, "has no copy"},
		{sized.Use{Pod: "b", Name: "tiny"}, "300MB"},
	} {
		_, err := n.Use(t.Context(), c.use)
		n.wantError(err, c.want)
	}
	n.release("a", "v")
	if n.isOpen("v") || len(n.Pods()) > 0 || diskimage.Reserved(n.ImagePath("tiny")) > 0 {
		t.Errorf("refused pods have left something; the pods are %v", n.Pods())
	}
}

func TestHoldersAndPodsExcludeEachOther(t *testing.T) {
	n := newNode(t, "ext4", 96*mib)
	n.makeSmall("v", "ext4")
	dir, release, err := n.Hold(t.Context(), "v", true)
	testkit.Must(t, err)
	n.write(filepath.Join(dir, "file"), "imported", 0)
	n.refuses("v", "being moved, exported or imported")
	_, _, err = n.Hold(t.Context(), "v", false)
	n.wantError(err, "being moved, exported or imported")
	testkit.Must(t, errors.Join(release(), release()))
	n.wantText(n.use("a", "v"), "imported")
	err = n.SendImage(t.Context(), "v", func(string) error { return nil })
	n.wantError(err, "a pod is using the volume")
	n.release("a", "v")

	// A move, whose target has a larger Request.
	n.Create("target", copies.Spec{Request: 32 * mib, Capacity: 16 * mib, FSType: "ext4",
		Copies: []copies.Copy{{Node: "there", ID: 1, State: copies.Current, Size: 16 * mib}, {Node: here, ID: 2, State: copies.Joining}}})
	testkit.Must(t, n.ReceiveImage(t.Context(), "target", func(to string) error {
		if formatted, _ := diskimage.Formatted(to); formatted {
			t.Error("a Joining copy was formatted")
		}
		return n.SendImage(t.Context(), "v", func(from string) error {
			data, err := os.ReadFile(from)
			n.write(to, string(data), os.O_SYNC)
			return err
		})
	}))
	n.refuses("target", "being moved")
	n.Change("target", func(v *copies.VolumeCopies) {
		v.Spec.Copies[0].State = copies.Retired
		v.Spec.Copies[1].State = copies.Current
	})
	n.awaitCapacity("target", 32*mib)
	n.wantText(n.use("a", "target"), "imported")
}
