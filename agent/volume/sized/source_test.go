package sized_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/testkit"
)

func TestSnapshotAndRestoreOfAVolumeInUse(t *testing.T) {
	for name, c := range map[string]struct{ host, fsType string }{
		"pause": {"ext4", "ext4"}, "reflink": {"xfs", "ext4"}, "XFS beside its source": {"xfs", "xfs"}, "block": {"xfs", ""},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t, c.host, 1200*mib)
			size := least[c.fsType]
			n.makeSmall("v", c.fsType)
			file := n.use("a", "v")
			n.write(file, "before", 0) // only a freeze brings it to the image
			n.make("snapshot", copies.Spec{Request: size, FSType: c.fsType, Source: "v", Snapshot: true, MayPause: c.host == "ext4"})
			n.write(file, "after", os.O_SYNC)
			n.make("restored", copies.Spec{Request: size + 16*mib, FSType: c.fsType, Source: "snapshot"})
			restored := n.use("b", "restored")
			n.wantText(restored, "before")
			if n.sizeAt(restored) < n.sizeAt(file)+12*mib {
				t.Errorf("the restored volume has %d bytes", n.sizeAt(restored))
			}
			n.wantText(file, "after")
			for _, name := range []string{"v", "snapshot", "restored"} {
				n.wantReserved(name)
			}
			if c.fsType != "" {
				dir, release, err := n.Hold(t.Context(), "snapshot", false)
				testkit.Must(t, err)
				n.wantText(filepath.Join(dir, "file"), "before")
				testkit.Must(t, release())
			}
		})
	}
}

func TestWithoutReflinkACloneWaitsForItsSourcesPods(t *testing.T) {
	for fsType, why := range map[string]string{"ext4": "use a class with mayPause", "": "cannot be paused"} {
		t.Run(fsType, func(t *testing.T) {
			n := newNode(t, "ext4", 64*mib)
			n.makeSmall("v", fsType)
			file := n.use("a", "v")
			n.Create("clone", copies.Spec{Request: least[fsType], FSType: fsType, Source: "v", MayPause: fsType == ""})
			n.awaitProblem("clone", why)
			n.write(file, "last", 0)
			n.release("a", "v")
			n.awaitCapacity("clone", least[fsType])
			n.wantText(n.use("b", "clone"), "last")
		})
	}
}

func TestACopyWaitsForAnUnfinishedImport(t *testing.T) {
	n := newNode(t, "ext4", 96*mib)
	n.makeSmall("v", "")
	setLabel := func(label volumedata.Label) {
		n.Change("v", func(v *copies.VolumeCopies) {
			v.Annotations = map[string]string{volumedata.LabelAnnotation: label.Encode()}
		})
	}
	setLabel(volumedata.Label{Incomplete: true})
	for name, isSnapshot := range map[string]bool{"snapshot": true, "clone": false} {
		n.Create(name, copies.Spec{Request: least[""], Source: "v", Snapshot: isSnapshot})
		n.awaitProblem(name, "an import or a restore into it has not finished")
	}
	setLabel(volumedata.Label{})
	n.awaitCapacity("snapshot", least[""])
	n.awaitCapacity("clone", least[""])
}

func TestTheNextAgentThawsWhatAKilledAgentHasFrozen(t *testing.T) {
	n := newNode(t, "ext4", 64*mib)
	n.makeSmall("v", "ext4")
	file := n.use("a", "v")
	n.Stop()
	note := filepath.Join(n.Dir("v"), "frozen")
	n.write(note, "", 0)
	testkit.Must(t, exec.Command("fsfreeze", "--freeze", filepath.Dir(file)).Run())
	n.Start(false)
	n.await("the note is gone", func() bool {
		_, err := os.Stat(note)
		return err != nil
	})
	if exec.Command("fsfreeze", "--unfreeze", filepath.Dir(file)).Run() == nil {
		t.Error("the file system was still frozen")
	}
}
