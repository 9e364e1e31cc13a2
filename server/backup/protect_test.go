package backup_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

var builtin = kinds.Builtin()

// clusterWith returns a cluster of all built-in kinds.
func clusterWith(t *testing.T, objects ...fsm.Value) *cluster {
	t.Helper()
	c := &cluster{Store: fsm.New(builtin.Schema(), 0)}
	c.add(t, objects...)
	return c
}

func (c *cluster) add(t *testing.T, objects ...fsm.Value) {
	t.Helper()
	for _, obj := range objects {
		kind := builtin.Of(obj)
		raw, err := kind.Encode(obj)
		testkit.Must(t, err)
		create := fsm.Op{Verb: fsm.Create, Resource: kind.StoredAs(), Namespace: obj.GetNamespace(), Name: obj.GetName(), Raw: raw}
		results, err := c.apply(fsm.Command{Ops: []fsm.Op{create}})
		testkit.Must(t, err)
		testkit.Must(t, results[0].Err)
	}
}

// releasedVolume is a local volume whose claim is gone.
func releasedVolume(name string, policy corev1.PersistentVolumeReclaimPolicy) *corev1.PersistentVolume {
	pv := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: name,
		Annotations: map[string]string{localvolume.ProvisionedBy: localvolume.Provisioner, localvolume.NodeAnnotation: "a"}}}
	pv.Spec.Local = &corev1.LocalVolumeSource{Path: "/volumes/" + name}
	pv.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "default", Name: name, UID: "gone"}
	pv.Spec.PersistentVolumeReclaimPolicy = policy
	return pv
}

func TestARestoreOfAnySizeIsAmended(t *testing.T) {
	testkit.Slow(t)
	for name, megabytes := range map[string]int{"one piece": 0, "many pieces": 9} {
		t.Run(name, func(t *testing.T) {
			from := clusterWith(t, releasedVolume("erased", corev1.PersistentVolumeReclaimDelete),
				releasedVolume("rescued", corev1.PersistentVolumeReclaimDelete))
			random := rand.NewChaCha8([32]byte{})
			for i := range megabytes { // Secrets sort after PersistentVolumes
				data := make([]byte, 1<<20)
				_, _ = random.Read(data) // never fails
				from.add(t, &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint(i)}, Data: map[string][]byte{"a": data}})
			}
			file := save(t, from, encryption.Ring{})

			// The operator sets Retain as late as possible: during the upload, while the present state is being saved.
			c := clusterWith(t)
			files := withFreeSpace(t, 0)
			files.Free = func(string) (uint64, error) {
				c.add(t, releasedVolume("rescued", corev1.PersistentVolumeReclaimRetain))
				return 1 << 40, nil
			}
			r := backup.NewRestorer(c, backup.NewSaver(c, holding(encryption.Ring{}), here), files, nil)
			done, err := r.Restore(t.Context(), bytes.NewReader(file), holtapi.RestoreOptions{})
			testkit.Must(t, err)

			rescued := volumeutil.Volume(c.View(), "rescued")
			if rescued == nil || rescued.Spec.PersistentVolumeReclaimPolicy != corev1.PersistentVolumeReclaimRetain {
				t.Errorf("the rescued volume is %+v", rescued)
			}
			if c.View().Len() != megabytes+1 || done.Objects != c.View().Len() || len(done.Volumes.Effects) != 2 {
				t.Errorf("the cluster has %s after %+v with %+v", c.names(), done, done.Volumes)
			}
		})
	}
}

func TestAPreviewChangesNothing(t *testing.T) {
	file := save(t, clusterWith(t, releasedVolume("erased", corev1.PersistentVolumeReclaimDelete)), encryption.Ring{})
	c := clusterWith(t)
	files := withFreeSpace(t, 1<<40)
	r := backup.NewRestorer(c, backup.NewSaver(c, holding(encryption.Ring{}), here), files, nil)
	plan, err := r.Preview(t.Context(), bytes.NewReader(file))
	testkit.Must(t, err)
	if len(plan.Effects) != 1 || plan.Effects[0].Kind != holtapi.EffectLeftOut || c.View().Index() != 0 || len(filesIn(t, files)) > 0 {
		t.Errorf("the plan is %+v, the log ends at %d, and the files are %q", plan, c.View().Index(), filesIn(t, files))
	}
	file[len(file)-1] ^= 1
	if _, err := r.Preview(t.Context(), bytes.NewReader(file)); !errors.Is(err, backup.ErrDamaged) {
		t.Errorf("a damaged file: %v", err)
	}
}

func TestLoadCancelsDeletions(t *testing.T) {
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "db", DeletionTimestamp: new(metav1.Now())}}
	data := save(t, clusterWith(t, claim, releasedVolume("erased", corev1.PersistentVolumeReclaimDelete)), encryption.Ring{})
	file, err := backup.Open(bytes.NewReader(data))
	testkit.Must(t, err)
	c := clusterWith(t)
	testkit.Must(t, file.Load(t.Context(), c.Store, encryption.Ring{}, here.Kubernetes, nil, 0))
	if c.names() != "db " || volumeutil.Claim(c.View(), "default", "db").DeletionTimestamp != nil {
		t.Errorf("the store has %s, and the claim is %+v", c.names(), volumeutil.Claim(c.View(), "default", "db"))
	}
}

func filesIn(t *testing.T, dir backup.Directory) (names []string) {
	t.Helper()
	entries, err := os.ReadDir(dir.Path)
	testkit.Must(t, err)
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	return names
}

func TestARestoreCanBeUndone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // the clock stands still, so both backups are from the same instant
		ring := newRing(t)
		c := newCluster(t, "mine")
		files := withFreeSpace(t, 1<<40)
		const scheduled = "holt-19990101T000000Z.snapshot"
		old := save(t, newCluster(t, "old"), ring)
		testkit.Must(t, os.WriteFile(filepath.Join(files.Path, scheduled), old, 0o600))
		r := backup.NewRestorer(c, backup.NewSaver(c, holding(ring), here), files, nil)

		first, err := r.Restore(t.Context(), bytes.NewReader(old), holtapi.RestoreOptions{})
		testkit.Must(t, err)
		previous, err := os.ReadFile(first.Backup.Path)
		testkit.Must(t, err)
		second, err := r.Restore(t.Context(), bytes.NewReader(previous), holtapi.RestoreOptions{})
		if err != nil || c.names() != "mine " {
			t.Fatalf("after the undo, the cluster has %s: %v", c.names(), err)
		}

		entries, err := files.List()
		testkit.Must(t, err)
		if len(entries) != 3 || entries[0].Name != first.Backup.Name || entries[1].Name != second.Backup.Name || entries[0].Key != ring.Primary() {
			t.Errorf("the directory lists %+v", entries)
		}
		schedule := &backup.Schedule{Dir: files.Path}
		if counted, err := schedule.List(); err != nil || len(counted) != 1 || schedule.Status().Newest.Year() != 1999 {
			t.Errorf("the schedule counts %+v, and its status is %+v: %v", counted, schedule.Status(), err)
		}
	})
}

func TestTheBackupBeforeARestore(t *testing.T) {
	good := save(t, clusterWith(t, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "old"}}), encryption.Ring{})
	damaged := bytes.Clone(good)
	damaged[len(damaged)-1] ^= 1
	const plenty = 1 << 40
	for name, test := range map[string]struct {
		file     []byte
		free     uint64
		options  holtapi.RestoreOptions
		replace  error // what the last step fails with
		want     error
		numFiles int
	}{
		"saved":                 {file: good, free: plenty, options: holtapi.RestoreOptions{Since: 2}, numFiles: 1},
		"a full disk":           {file: good, want: backup.ErrNotSaved},
		"skipped":               {file: good, options: holtapi.RestoreOptions{NoBackup: true}},
		"a damaged file":        {file: damaged, want: backup.ErrDamaged},
		"the client will retry": {file: good, free: plenty, replace: consensus.ErrNotLeader, want: consensus.ErrNotLeader},
		"an unknown outcome":    {file: good, free: plenty, replace: consensus.ErrUnknownOutcome, want: consensus.ErrUnknownOutcome, numFiles: 1},
		"after another restore": {file: good, free: plenty, options: holtapi.RestoreOptions{Since: 1}, want: backup.ErrRestoredMeanwhile},
	} {
		t.Run(name, func(t *testing.T) {
			c := clusterWith(t, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "default"}},
				&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "kube-system"}})
			c.each = func() {
				if c.View().Staged() != "" {
					c.lost.set(test.replace)
				}
			}
			files := withFreeSpace(t, test.free)
			r := backup.NewRestorer(c, backup.NewSaver(c, holding(encryption.Ring{}), here), files, nil)
			_, err := r.Restore(t.Context(), bytes.NewReader(test.file), test.options)
			restored := c.names() == "old "
			left := filesIn(t, files)
			if !errors.Is(err, test.want) || restored != (test.want == nil) || len(left) != test.numFiles {
				t.Fatalf("%v, want %v; the cluster has %s, and the files are %q", err, test.want, c.names(), left)
			}
			if err != nil && len(left) > 0 && !strings.Contains(err.Error(), left[0]) {
				t.Errorf("the error does not show the backup: %v", err)
			}
		})
	}
}
