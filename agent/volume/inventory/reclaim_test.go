package inventory_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/testkit"
)

func TestWhatADeletionLeaves(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*node, *corev1.PersistentVolume)
		report  string // empty if the data is erased
	}{
		"trash on":         {func(*node, *corev1.PersistentVolume) {}, "trashed v"},
		"trash off":        {func(n *node, _ *corev1.PersistentVolume) { n.setting = nil }, ""},
		"mistyped setting": {func(n *node, _ *corev1.PersistentVolume) { n.setting.Data["keep"] = "1 day" }, "trashed v"},
		"ephemeral":        {func(_ *node, pv *corev1.PersistentVolume) { pv.Annotations[volumedata.EphemeralAnnotation] = "true" }, ""},
		"retained": {func(n *node, pv *corev1.PersistentVolume) {
			n.setting = nil
			pv.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimRetain
		}, "unclaimed v"},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			c.prepare(n, n.addVolume("v", 1))
			n.delete("v")
			if c.report != "" {
				n.wantDirs("v")
				n.wantReport(c.report)
				return
			}
			n.wantDirs()
			n.wantReport()
			if _, err := os.Stat(n.path("v")); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("the directory stays: %v", err)
			}
		})
	}
}

// newDeletion returns a node without a trash, whose volume v is being deleted.
func newDeletion(t *testing.T) (*node, *corev1.PersistentVolume) {
	n := newNode(t)
	n.setting = nil
	pv := n.addVolume("v", 1)
	pv.DeletionTimestamp = new(metav1.Now())
	return n, pv
}

func TestAProtectedOrHeldVolumeIsNotReclaimed(t *testing.T) {
	n, pv := newDeletion(t)
	pv.Finalizers = []string{"kubernetes.io/pv-protection", localvolume.Finalizer}
	testkit.Must(t, n.Reclaim(t.Context()))
	n.wantDirs("v")

	pv.Finalizers = []string{localvolume.Finalizer}
	release, err := n.Transfers.Hold("v", "an export")
	testkit.Must(t, err)
	testkit.Must(t, n.Reclaim(t.Context()))
	n.wantDirs("v")
	release()
	n.delete("v")
	n.wantDirs()
}

func TestAForeignPathIsNotReclaimed(t *testing.T) {
	n, pv := newDeletion(t)
	pv.Spec.Local.Path = filepath.Join(n.dir, "foreign")
	file := filepath.Join(pv.Spec.Local.Path, "file")
	n.write(file, nil)
	if err := n.Reclaim(t.Context()); err == nil || n.volumes["v"] == nil {
		t.Errorf("another directory was reclaimed: %v", err)
	}
	_, err := os.Stat(file)
	testkit.Must(t, err)
	n.wantDirs("v")
}

func TestADeletionWaitsForAServerAndCanBeRepeated(t *testing.T) {
	n, _ := newDeletion(t)
	n.setting = volumedata.TrashSetting(volumedata.DefaultKeep)
	failWith := func(failure *error) {
		t.Helper()
		*failure = errAway
		if err := n.Reclaim(t.Context()); !errors.Is(err, errAway) || n.volumes["v"] == nil {
			t.Fatalf("the error is %v, and the volume is %v", err, n.volumes["v"])
		}
		*failure = nil
	}
	for _, failure := range []*error{&n.readErr, &n.settingErr, &n.updateErr} {
		failWith(failure)
		n.wantDirs("v")
	}
	n.setting = nil
	failWith(&n.updateErr)
	n.delete("v")
	n.wantDirs()
}

func TestAStaleCacheDeletesNothing(t *testing.T) {
	for name, change := range map[string]func(*node){
		"deletion taken back": func(n *node) { n.volumes["v"].DeletionTimestamp = nil },
		"retained": func(n *node) {
			n.volumes["v"].Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimRetain
		},
		"no record": func(n *node) { clear(n.volumes) },
	} {
		t.Run(name, func(t *testing.T) {
			n, _ := newDeletion(t)
			n.freezeCache()
			change(n)
			testkit.Must(t, n.Reclaim(t.Context()))
			n.wantDirs("v")
		})
	}
}

func TestSnapshotsAndEphemeralImagesSkipTheTrash(t *testing.T) {
	n := newNode(t)
	n.addImage("volume", copies.Spec{})
	n.addImage("snapshot", copies.Spec{Snapshot: true})
	n.addImage("ephemeral", copies.Spec{}).Annotations[volumedata.LabelAnnotation] = volumedata.Label{Ephemeral: true}.Encode()
	for name, record := range n.records {
		kept, err := n.Put(t.Context(), record)
		if want := name == "volume"; kept != want || n.Has(name) != want || err != nil {
			t.Errorf("%s: kept is %t, the error is %v", name, kept, err)
		}
	}
}

func TestADirectoryIsReportedBeforeItsRecordIsReleased(t *testing.T) {
	for policy, want := range map[corev1.PersistentVolumeReclaimPolicy]string{
		corev1.PersistentVolumeReclaimDelete: "trashed v",
		corev1.PersistentVolumeReclaimRetain: "unclaimed v",
	} {
		t.Run(string(policy), func(t *testing.T) {
			n := newNode(t)
			pv := n.addVolume("v", 1)
			pv.Spec.PersistentVolumeReclaimPolicy = policy
			backup := pv.DeepCopy()
			pv.DeletionTimestamp = new(metav1.Now())
			n.updateErr = errAway
			if err := n.Reclaim(t.Context()); !errors.Is(err, errAway) {
				t.Fatalf("the error is %v", err)
			}
			n.wantPublished(want)
			n.wantReport(want) // a pass in between does not take the report back
			n.volumes["v"] = backup
			n.wantReport()
		})
	}
}

func TestAnImageIsReportedBeforeItsRecordIsReleased(t *testing.T) {
	for name, spec := range map[string]copies.Spec{"sized": {}, "replicated": {Mirror: &copies.Mirror{}}} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			record := n.addImage("v", spec)
			record.DeletionTimestamp = new(metav1.Now())
			n.wantReport()
			_, err := n.Put(t.Context(), record)
			testkit.Must(t, err)
			n.wantPublished("trashed v")
			n.wantReport("trashed v") // a pass in between does not take the report back
		})
	}
}

func TestAFailedReportDoesNotBlockADeletion(t *testing.T) {
	n := newNode(t)
	n.beforeReport = func() error { return errAway }
	n.trash("v", 1)
	record := n.addImage("image", copies.Spec{})
	record.DeletionTimestamp = new(metav1.Now())
	kept, err := n.Put(t.Context(), record)
	if !kept || err != nil {
		t.Errorf("kept is %t, and the error is %v", kept, err)
	}
	n.wantDirs("v")
}

func TestAStalledReportDoesNotBlockADeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		resume := make(chan struct{})
		defer close(resume)
		n.beforeReport = func() error {
			<-resume
			return errAway
		}
		n.trash("v", 1)
		n.wantDirs("v")
	})
}
