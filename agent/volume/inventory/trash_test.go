package inventory_test

import (
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/agent/volume/inventory"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/testkit"
)

// pass lets the agent run for a while. The test must use a virtual clock.
func (n *node) pass(d time.Duration) {
	const step = 30 * time.Minute
	for range d / step {
		time.Sleep(step)
		_ = n.Update(n.Context()) // some tests have no server
	}
}

func TestOnlyTrashExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.addVolume("orphan", 1)
		n.update()
		delete(n.volumes, "orphan")
		n.trash("dir", 1)
		record := n.addImage("image", copies.Spec{})
		record.DeletionTimestamp = new(metav1.Now())
		_, err := n.Put(t.Context(), record)
		testkit.Must(t, err)
		clear(n.records)
		if data := n.update().Data[1]; !data.Deleted.Equal(time.Now()) || data.Expires.Sub(data.Deleted) != 24*time.Hour {
			t.Errorf("the report is %s", n.report)
		}

		n.pass(23*time.Hour + 30*time.Minute)
		n.wantPublished("unclaimed orphan", "trashed dir", "trashed image")
		n.pass(time.Hour)
		n.wantPublished("unclaimed orphan")
		n.wantEvents("Normal VolumeTrashErased: Erased the deleted volume dir of PVC shop/dir", "PVC shop/image, because its time")
		n.pass(72 * time.Hour)
		n.wantDirs("orphan")
		if _, err := os.Stat(n.Images.Dir("image")); !os.IsNotExist(err) {
			t.Errorf("the image's directory stays: %v", err)
		}
	})
}

func TestTheTimeInTheTrashRunsOnlyWhileAnAgentDoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.trash("v", 1)
		n.pass(20 * time.Hour)
		time.Sleep(365 * 24 * time.Hour)
		n.restart()
		n.wantReport("trashed v")
		n.pass(3*time.Hour + 30*time.Minute)
		n.wantDirs("v")
		n.pass(time.Hour)
		n.wantDirs()
	})
}

func TestTrashThatMayBeNeededStays(t *testing.T) {
	for name, prepare := range map[string]func(*node){
		"restored behind the cache": func(n *node) { n.addVolume("v", 1) },
		"restored on another node":  func(n *node) { n.addVolume("v", 1).Annotations[localvolume.NodeAnnotation] = "there" },
		"no server":                 func(n *node) { n.readErr = errAway },
		"damaged tag":               func(n *node) { n.write(filepath.Join(n.path(inventory.LabelsDir), "v.json"), []byte("{")) },
		"held": func(n *node) {
			_, err := n.Transfers.Hold("v", "an adoption")
			testkit.Must(n.T, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t)
				n.trash("v", 1)
				n.freezeCache()
				prepare(n)
				n.MakeRoom(t.Context(), n.dir, func() bool { return false })
				n.pass(48 * time.Hour)
				n.wantDirs("v")
				n.wantEvents()
			})
		})
	}
}

func TestExpiredTrashAsksAnAbsentServerOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.trash("a", 1)
		n.trash("b", 1)
		n.update()
		time.Sleep(25 * time.Hour)
		n.readErr = errAway
		n.reads = 0
		n.update()
		if n.reads != 1 {
			t.Errorf("the agent waited for %d requests", n.reads)
		}
	})
}

func TestARestoredRecordTakesItsDataOutOfTheTrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.volumes["v"] = n.trash("v", 1)
		n.wantReport()
		clear(n.volumes) // a backup from before the volume was created
		n.pass(48 * time.Hour)
		n.wantReport("unclaimed v")
	})
}

func TestARestoredRecordOnAnotherNodeTakesItsDataOutOfTheTrash(t *testing.T) {
	for name, reportAfterRestore := range map[string]string{
		"the backup has the Node": volumedata.Report{Restored: time.Unix(1, 0)}.Encode(),
		"the Node is newer":       "",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t)
				n.trash("other", 1)
				pv := n.trash("v", 1)
				pv.Annotations[localvolume.NodeAnnotation] = "there"
				n.volumes["v"] = pv
				n.report = reportAfterRestore
				n.wantReport("unclaimed v", "trashed other")
				clear(n.volumes)
				n.pass(48 * time.Hour)
				n.wantDirs("v")
			})
		})
	}
}

func TestAnOlderRecordDoesNotUndoADeletion(t *testing.T) {
	n := newNode(t)
	n.addVolume("v", 1)
	n.Cached = func() inventory.Records {
		before := n.own()
		n.Cached = n.cached
		n.delete("v")
		return before
	}
	n.wantReport("trashed v")
}

func TestAShortDiskErasesTheOldestTrashFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newSmallNode(t, 12*mib)
		n.write(filepath.Join(n.path("orphan"), "data"), make([]byte, mib))
		for _, name := range []string{"d", "c", "b", "a"} {
			n.trash(name, 2*mib)
			time.Sleep(time.Minute)
		}
		n.addVolume("d", 2*mib).Annotations[localvolume.NodeAnnotation] = "there"
		n.wantReport("unclaimed orphan", "trashed a", "trashed b", "trashed c", "trashed d")
		if got := n.Bytes(n.dir); got != 8*mib {
			t.Errorf("the trash takes %d bytes", got)
		}
		if published, _ := volumedata.ReportOf(n.node()); published.Data[1].Used != 2*mib {
			t.Errorf("the report is %s", n.report)
		}

		n.MakeRoom(t.Context(), t.TempDir(), func() bool { return false }) // another disk
		n.wantEvents()
		n.write(filepath.Join(n.dir, "most of the rest"), make([]byte, 11*mib/4))
		n.wantReport("unclaimed orphan", "trashed a", "trashed b", "trashed c", "trashed d")
		n.fillDisk()
		n.wantReport("unclaimed orphan", "trashed a", "trashed b", "trashed d")
		n.wantEvents("Warning VolumeTrashErased: Erased the deleted volume c of PVC shop/c from the trash early")
		n.fillDisk()
		n.wantReport("unclaimed orphan", "trashed a", "trashed d")
		n.wantEvents("volume c", "volume b")
	})
}

func TestTheNamespaceWithTheMostTrashGivesWayFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.trash("db", 3*mib/2)
		for _, name := range []string{"build-1", "build-2", "build-3"} {
			time.Sleep(time.Minute)
			n.addVolume(name, mib).Spec.ClaimRef.Namespace = "ci"
			n.delete(name)
		}
		n.MakeRoom(t.Context(), n.dir, func() bool { return false })
		n.wantEvents("ci/build-1", "ci/build-2", "shop/db", "ci/build-3")
	})
}

func TestReplacedDataIsTrashUnderANewName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		label := volumedata.LabelOf(n.addVolume("v", 1))
		old := filepath.Join(n.dir, "old")
		n.write(filepath.Join(old, "data"), nil)
		n.settingErr = errAway
		if n.PutReplaced(t.Context(), old, label) == nil {
			t.Error("the caller may erase the data, although nobody knows whether the trash is on")
		}
		n.settingErr = nil
		setting := n.setting
		n.setting = nil
		testkit.Must(t, n.PutReplaced(t.Context(), old, label))
		n.wantReport()

		n.setting = setting
		duringImport := label
		duringImport.Incomplete = true
		testkit.Must(t, n.PutReplaced(t.Context(), old, duringImport))
		published, _ := volumedata.ReportOf(n.node())
		if len(published.Data) != 1 || !published.Data[0].WasDiscarded() || published.Data[0].Label != label {
			t.Fatalf("the report is %s", n.report)
		}
		n.restart()
		n.pass(23 * time.Hour)
		n.wantDirs(published.Data[0].Volume, "v")
		n.pass(2 * time.Hour)
		n.wantDirs("v")
	})
}

// afterHold calls a function whenever a volume has been held.
type afterHold struct {
	inventory.Transfers
	held func()
}

func (a afterHold) Hold(name, purpose string) (func(), error) {
	release, err := a.Transfers.Hold(name, purpose)
	if err == nil {
		a.held()
	}
	return release, err
}

// A second caller notices the shortage while the first one is about to erase a.
func TestOneShortageErasesOnce(t *testing.T) {
	n := newNode(t)
	n.trash("a", 1)
	n.trash("b", 1)
	enough := func() bool {
		_, err := os.Stat(n.path("a"))
		return err != nil
	}

	measured := make(chan struct{})
	signalMeasured := sync.OnceFunc(func() { close(measured) })
	secondEnough := func() bool {
		defer signalMeasured()
		return enough()
	}
	var second sync.WaitGroup
	startSecond := sync.OnceFunc(func() {
		second.Go(func() { n.MakeRoom(t.Context(), n.dir, secondEnough) })
		<-measured
	})
	n.Transfers = afterHold{n.Transfers, startSecond}
	n.MakeRoom(t.Context(), n.dir, enough)
	second.Wait()
	n.wantDirs("b")
}

func TestDeletionsWorkOnAFullDisk(t *testing.T) {
	n := newSmallNode(t, 8*mib)
	n.trash("old", mib)
	n.addVolume("second", mib)
	n.addVolume("third", mib)
	n.fillDisk()
	backup := n.delete("second")
	n.wantDirs("second", "third")
	n.wantEvents("volume old of PVC shop/old from the trash early")

	n.volumes["second"] = backup
	n.fillDisk()
	n.delete("third")
	n.wantDirs("second")
	n.wantEvents("volume old", "volume third of PVC shop/third without keeping it in the trash")
}

func TestDataLeavesTheTrashOnAFullDisk(t *testing.T) {
	n := newSmallNode(t, 8*mib)
	n.trash("adopted", mib)
	n.volumes["restored"] = n.trash("restored", mib)
	n.fillDisk()
	testkit.Must(t, n.Keep(transfer.Directory, "adopted"))
	n.fillDisk()
	n.update()
	clear(n.volumes)
	n.restart()
	n.wantReport("unclaimed adopted", "unclaimed restored")
}

func TestFrequentRestartsDoNotKeepTheTrashForever(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.setting = volumedata.TrashSetting(5 * time.Minute)
		n.trash("v", 1)
		for range 6 {
			n.restart()
			n.update()
			time.Sleep(time.Minute)
			n.update()
		}
		n.wantDirs()
	})
}

func TestTheNodeRemembersWhenARecordLastBeganToUseItsData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		pv := n.addVolume("v", 1)
		// use lets the record have the data for an hour, and returns the time that the node reports afterward.
		use := func() time.Time {
			n.volumes["v"] = pv
			n.update()
			n.restart()
			n.pass(time.Hour)
			clear(n.volumes)
			return n.update().Data[0].Claimed
		}
		for range 2 {
			want := time.Now()
			got := use()
			if !got.Equal(want) {
				t.Errorf("the data was claimed at %v, want %v", got, want)
			}
		}
		pv.Annotations[volumedata.LastUsedOnAnnotation] = "there"
		restored := time.Now()
		if !use().Before(restored) {
			t.Error("a record that keeps pods away has claimed the data")
		}
		delete(pv.Annotations, volumedata.LastUsedOnAnnotation)
		n.volumes["v"] = pv
		adopted := time.Now()
		n.update()
		n.delete("v")
		got := n.update().Data[0].Claimed
		if !got.Equal(adopted) {
			t.Errorf("the data in the trash was claimed at %v, want %v", got, adopted)
		}
	})
}

func TestTheNodeRemembersHowDataLostItsClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		backup := n.addVolume("old", 1)
		n.update()
		clear(n.volumes)
		n.update()
		time.Sleep(time.Minute)
		n.trash("real", 1)
		time.Sleep(time.Minute)
		testkit.Must(t, n.ask(transfer.Directory, "old", volumedata.Discard))
		n.restart()
		want := map[string]string{
			"old":  "unclaimed since 2000-01-01 00:00:00 UTC or earlier, and discarded at 2000-01-01 00:02:00 UTC",
			"real": "deleted at 2000-01-01 00:01:00 UTC while it was the PVC's volume",
		}
		n.wantReport("trashed old", "trashed real")
		for _, data := range n.update().Data {
			if data.History() != want[data.Volume] {
				t.Errorf("%s: %s", data.Volume, data.History())
			}
		}

		n.volumes["old"] = backup
		n.update()
		clear(n.volumes)
		if data := n.update().Data[0]; !data.Unclaimed.Equal(time.Now()) {
			t.Errorf("after another use, the data is %s", data.History())
		}
	})
}
