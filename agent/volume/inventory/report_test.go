package inventory_test

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/agent/volume/inventory"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/testkit"
)

func TestANodeThatAgreesWithItsRecordsAsksNoServer(t *testing.T) {
	n := newNode(t)
	for i := range 500 {
		n.addVolume(fmt.Sprint("dir", i), 1)
		n.addImage(fmt.Sprint("image", i), copies.Spec{})
	}
	n.wantReport()
	n.wantReport()
	if n.report != "{}" || n.reads != 1 || n.writes != 1 {
		t.Errorf("the report is %s after %d reads and %d writes, want one of each", n.report, n.reads, n.writes)
	}
	n.report = `{"restored":"2026-01-01T00:00:00Z"}`
	n.update()
	if n.report != "{}" {
		t.Errorf("after a restore, the report stays %s", n.report)
	}
}

func TestDataWithoutARecordIsReportedWithItsLabel(t *testing.T) {
	n := newNode(t)
	n.addVolume("dir", 1)
	// The replica is behind, so neither its image nor its state shows a file system.
	n.addImage("image", copies.Spec{FSType: "xfs", Capacity: imageSize, Mirror: &copies.Mirror{}})
	n.wantReport()
	clear(n.records["image"].Annotations) // a record without a label
	n.wantReport()

	clear(n.volumes)
	clear(n.records)
	n.restart()
	want := []volumedata.Data{
		{Volume: "dir", Kind: transfer.Directory, Label: volumedata.Label{Namespace: "shop", Claim: "dir", Class: localvolume.Class, Bytes: mib}},
		{Volume: "image", Kind: transfer.Image, Label: volumedata.Label{Namespace: "shop", Claim: "image", Class: copies.SizedClass},
			Image: &volumedata.Image{ID: 1, Size: imageSize, Capacity: imageSize, FSType: "xfs", Replica: true}},
	}
	got := n.update().Data
	for i := range min(len(got), len(want)) {
		if time.Since(got[i].Unclaimed) < time.Minute {
			want[i].Unclaimed = got[i].Unclaimed
		}
		if time.Since(got[i].Claimed) < time.Minute {
			want[i].Claimed = got[i].Claimed
		}
	}
	if !reflect.DeepEqual(got, want) || got[0].Unclaimed.IsZero() || got[0].Claimed.IsZero() {
		t.Errorf("the report is %s", n.report)
	}
}

func TestTheFileSystemOfAnImageWithoutATagIsDetected(t *testing.T) {
	n := newNode(t)
	xfs := append([]byte("XFSB"), make([]byte, imageSize)...)
	n.addImage("block", copies.Spec{})
	n.write(n.Images.ImagePath("block"), xfs)
	n.wantReport()
	clear(n.records)
	n.write(n.Images.ImagePath("old"), xfs)
	data := n.update().Data
	if len(data) != 2 || data[0].Image.FSType != "" || data[1].Image.FSType != "xfs" {
		t.Errorf("the report is %s", n.report)
	}
}

func TestRecordsWithoutDataAreMissing(t *testing.T) {
	n := newNode(t)
	n.addVolume("dir", 1)
	delete(n.addVolume("never-used", 1).Annotations, localvolume.MadeAnnotation)
	n.addVolume("deleted", 1).DeletionTimestamp = new(metav1.Now())
	n.addImage("image", copies.Spec{})
	n.addImage("new", copies.Spec{}).Spec.Copies[0].Size = 0
	testkit.Must(t, os.RemoveAll(n.Dirs.Dir))
	testkit.Must(t, os.RemoveAll(n.Images.Dir("")))
	n.addImage("incomplete", copies.Spec{}, "partial")
	n.wantReport("missing dir", "missing image", "missing incomplete")
}

func TestAVolumeWithThePathOfAnEarlierDataDirectoryIsMissing(t *testing.T) {
	n := newNode(t)
	n.addVolume("v", 1).Spec.Local.Path = filepath.Join(n.dir, "earlier", "v")
	n.wantReport("missing v", "unclaimed v")
	testkit.Must(t, os.Symlink("volumes", filepath.Join(n.dir, "earlier")))
	n.wantReport()
}

func TestAnUnreadableDiskIsAProblemAndNotALoss(t *testing.T) {
	n := newNode(t)
	for i := range 20 {
		name := fmt.Sprint("image", i)
		n.addImage(name, copies.Spec{})
		testkit.Must(t, os.Remove(n.Images.ImagePath(name)))
		testkit.Must(t, os.Symlink("image", n.Images.ImagePath(name))) // even root cannot open a link to itself
	}
	report := n.update()
	if len(report.Missing) > 0 || !strings.Contains(report.Problem, "too many levels") || len(n.report) > 1000 {
		t.Errorf("the report is %s", n.report)
	}
}

func TestTheSameErrorsDoNotRewriteTheReport(t *testing.T) {
	n := newNode(t)
	for i := range 10 {
		name := fmt.Sprint("v", i)
		n.write(filepath.Join(n.path(name), "data"), nil)
		testkit.Must(t, os.MkdirAll(filepath.Join(n.path(inventory.LabelsDir), name+".json"), 0o700))
	}
	for range 10 {
		n.update()
	}
	if report := n.update(); len(report.Data) != 10 || report.Problem == "" || n.writes != 1 {
		t.Errorf("after %d writes, the report is %s", n.writes, n.report)
	}
}

func TestAStaleCacheIsNotReported(t *testing.T) {
	n := newNode(t)
	n.wantReport()
	n.freezeCache()
	n.addVolume("v", 1)
	n.wantReport()
	n.readErr = errAway
	if err := n.Update(t.Context()); err == nil || n.writes != 1 {
		t.Errorf("without a server: %v, and %d writes", err, n.writes)
	}
}

func TestCopiesInTransitAreReportedOnlyIfTheyMayMatter(t *testing.T) {
	good := copies.Copy{Node: "there", ID: 2, State: copies.Current, Size: imageSize}
	failed := good
	failed.Failed = true
	lost := good
	lost.Node = removed
	for name, c := range map[string]struct {
		state    copies.State
		peer     copies.Copy
		mirror   *copies.Mirror
		markers  []string
		reported bool
	}{
		"target being filled":         {copies.Joining, good, nil, []string{"partial"}, false},
		"complete target":             {copies.Joining, good, nil, []string{"received"}, false},
		"source":                      {copies.Retired, good, nil, []string{"leaving"}, false},
		"target that has been used":   {copies.Joining, good, nil, nil, true},
		"target of a missing source":  {copies.Joining, failed, nil, []string{"received"}, true},
		"source of a removed node":    {copies.Retired, lost, nil, []string{"leaving"}, true},
		"other data":                  {copies.Joining, good, nil, []string{"leaving", "unclaimed"}, true},
		"stale replica":               {copies.Stale, good, &copies.Mirror{}, nil, false},
		"retired replica":             {copies.Retired, good, &copies.Mirror{}, nil, false},
		"retired replica of a backup": {copies.Retired, good, &copies.Mirror{Restored: true}, nil, true},
		"last replica beside failed":  {copies.Retired, failed, &copies.Mirror{}, nil, true},
		"last replica beside removed": {copies.Retired, lost, &copies.Mirror{}, nil, true},
	} {
		n := newNode(t)
		own := copies.Copy{Node: here, ID: 1, State: c.state, Size: imageSize}
		n.addImage("v", copies.Spec{Copies: []copies.Copy{own, c.peer}, Mirror: c.mirror}, c.markers...)
		if report := n.update(); (len(report.Data) > 0) != c.reported || len(report.Missing) > 0 {
			t.Errorf("%s: the report is %s", name, n.report)
		}
	}
}

func TestTheSourceOfALocalMoveIsReportedOnlyIfItStays(t *testing.T) {
	n := newNode(t)
	n.addVolume("v", 1).Annotations[localvolume.NodeAnnotation] = "there"
	n.write(n.path(".transfers/folder.v/move.json"), []byte(`{"id":"1","from":"here","to":"there"}`))
	n.wantReport()
	testkit.Must(t, os.RemoveAll(n.path(".transfers/folder.v")))
	n.wantReport("unclaimed v")
}

func TestLeftoversOfAnErasureAreRemoved(t *testing.T) {
	n := newNode(t)
	n.trash("v", 1)
	testkit.Must(t, os.Rename(n.path("v"), n.path(".removed-v")))
	n.restart()
	n.wantReport()
	n.wantDirs()
	if tags, err := os.ReadDir(n.path(inventory.LabelsDir)); len(tags) > 0 || err != nil {
		t.Errorf("the tags are %v, %v", tags, err)
	}
}
