package server_test

import (
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/recovery"
)

var (
	restoredClaims  = corev1.SchemeGroupVersion.WithResource("persistentvolumeclaims")
	restoredVolumes = corev1.SchemeGroupVersion.WithResource("persistentvolumes")
)

// createBoundClaim creates a claim and a CSI volume with the same name. A finalizer keeps the claim once it is deleted.
func createBoundClaim(t *testing.T, cl *client.Client, name string) {
	t.Helper()
	size := corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}
	modes := []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}
	testkit.Must(t, cl.Create(t.Context(), restoredVolumes, &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: corev1.PersistentVolumeSpec{Capacity: size, AccessModes: modes, PersistentVolumeReclaimPolicy: corev1.PersistentVolumeReclaimDelete,
			PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{Driver: "disks.example.com", VolumeHandle: name}}},
	}))
	claim := &corev1.PersistentVolumeClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name, Finalizers: []string{"example.com/hold"}},
		Spec: corev1.PersistentVolumeClaimSpec{AccessModes: modes, Resources: corev1.VolumeResourceRequirements{Requests: size},
			StorageClassName: new(""), VolumeName: name},
	}
	testkit.Must(t, cl.Create(t.Context(), restoredClaims, claim))
	eventually(t, func() bool {
		return cl.Get(t.Context(), restoredClaims, "default", name, claim) == nil && claim.Status.Phase == corev1.ClaimBound
	})
}

func effectsOf(plan holtapi.RestorePlan) (text string) {
	for _, effect := range plan.Effects {
		text += fmt.Sprintf("%s:%s ", effect.Kind, effect.Claim)
	}
	return text
}

func TestARestoreProtectsVolumesAndCanBeUndone(t *testing.T) {
	t.Parallel()
	checkProtectedRestore(t, 0)
}

func TestALargeRestoreProtectsVolumesAndCanBeUndone(t *testing.T) {
	testkit.Slow(t)
	testkit.WithoutRace(t)
	checkProtectedRestore(t, 9)
}

func checkProtectedRestore(t *testing.T, megabytes int) {
	all, _ := three(t)
	ctx := t.Context()
	cl := api(t, leaders(t, all)[1])
	for i := range megabytes {
		cm := note(fmt.Sprint("large-", i))
		cm.BinaryData = map[string][]byte{"b": make([]byte, 1_000_000)}
		_, _ = rand.Read(cm.BinaryData["b"]) // never fails
		testkit.Must(t, cl.Create(ctx, configMaps, cm))
	}
	createBoundClaim(t, cl, "db")
	testkit.Must(t, cl.Delete(ctx, restoredClaims, "default", "db", metav1.DeleteOptions{}))
	file := filepath.Join(t.TempDir(), "f")
	backups := backup.NewClient(cl)
	_, err := backups.Save(ctx, file, false, false)
	testkit.Must(t, err)

	var volume corev1.PersistentVolume
	retain := []byte(`{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}`)
	testkit.Must(t, cl.Patch(ctx, restoredVolumes, "", "db", "", types.MergePatchType, retain, &volume))
	createBoundClaim(t, cl, "newer")

	const want = "Orphaned:newer DeletionCanceled:db Retained:db "
	plan, err := backups.Preview(ctx, file, encryption.Ring{})
	if err != nil || effectsOf(plan) != want {
		t.Fatalf("the preview is %+v: %v", plan, err)
	}
	testkit.Must(t, cl.Get(ctx, restoredVolumes, "", "newer", &corev1.PersistentVolume{}))

	done, err := backups.Restore(ctx, file, encryption.Ring{})
	testkit.Must(t, err)
	if effectsOf(*done.Volumes) != want || done.After <= fsm.RevisionJump {
		t.Errorf("the answer is %+v with %+v", done, done.Volumes)
	}
	sameState(t, all)
	var claim corev1.PersistentVolumeClaim
	testkit.Must(t, cl.Get(ctx, restoredClaims, "default", "db", &claim))
	testkit.Must(t, cl.Get(ctx, restoredVolumes, "", "db", &volume))
	if claim.DeletionTimestamp != nil || volume.Spec.PersistentVolumeReclaimPolicy != corev1.PersistentVolumeReclaimRetain {
		t.Errorf("the claim is deleted at %v, and the policy is %s", claim.DeletionTimestamp, volume.Spec.PersistentVolumeReclaimPolicy)
	}

	// Every server leads to the file, although the schedule is off.
	for _, c := range all {
		entries, err := backup.NewClient(api(t, c)).ListOf(ctx, done.Backup.Server)
		if err != nil || len(entries) == 0 || entries[len(entries)-1].Name != done.Backup.Name {
			t.Errorf("%s lists %+v: %v", c.Name, entries, err)
		}
	}
	testkit.Must(t, backups.FetchStored(ctx, done.Backup.Server, done.Backup.Name, func(path string) error {
		_, err := backups.Restore(ctx, path, encryption.Ring{})
		return err
	}))
	testkit.Must(t, cl.Get(ctx, restoredClaims, "default", "newer", &claim))
}

func TestTheOptionsOfARestore(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	c.SnapshotDir = filepath.Join(t.TempDir(), "backups")
	testkit.Must(t, os.WriteFile(c.SnapshotDir, nil, 0o600)) // the directory cannot be created
	run(t, c)
	ctx := t.Context()
	cl := api(t, c)
	file := filepath.Join(t.TempDir(), "f")
	ann := backup.NewClient(cl)
	bob := backup.NewClient(cl)
	if err := cl.Delete(ctx, configMaps, volumedata.TrashNamespace, volumedata.TrashName, metav1.DeleteOptions{}); !apierrors.IsNotFound(err) {
		testkit.Must(t, err)
	}
	_, err := ann.Save(ctx, file, false, false)
	testkit.Must(t, errors.Join(err, ann.PinState(ctx), bob.PinState(ctx)))
	testkit.Must(t, cl.Create(ctx, configMaps, note("later")))
	testkit.Must(t, cl.Create(ctx, configMaps, volumedata.TrashSetting(time.Hour)))
	encryptAlways := nodenet.EncryptAlways.Setting()
	testkit.Must(t, cl.Update(ctx, configMaps, encryptAlways, ""))

	if _, err := ann.Restore(ctx, file, encryption.Ring{}); !strings.Contains(fmt.Sprint(err), "--no-backup") {
		t.Errorf("without a place for the backup: %v", err)
	}
	testkit.Must(t, cl.Get(ctx, configMaps, "default", "later", &corev1.ConfigMap{}))

	ann.Options.NoBackup = true
	if done, err := ann.Restore(ctx, file, encryption.Ring{}); err != nil || done.Backup != nil {
		t.Fatalf("with NoBackup: %+v, %v", done, err)
	}
	if err := cl.Get(ctx, configMaps, volumedata.TrashNamespace, volumedata.TrashName, &corev1.ConfigMap{}); err != nil {
		t.Errorf("the restore has turned the trash off: %v", err)
	}
	var network corev1.ConfigMap
	testkit.Must(t, cl.Get(ctx, configMaps, encryptAlways.Namespace, encryptAlways.Name, &network))
	if !maps.Equal(network.Data, encryptAlways.Data) {
		t.Errorf("the restore has changed the encryption of pod traffic to %v", network.Data)
	}

	bob.Options.NoBackup = true
	if _, err := bob.Restore(ctx, file, encryption.Ring{}); !strings.Contains(fmt.Sprint(err), "another restore has finished") {
		t.Errorf("over another administrator's restore: %v", err)
	}
}

func TestOnlyStoredBackupsCanBeDownloaded(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	run(t, c)
	cl := api(t, c)
	dir := filepath.Join(c.DataDir, "snapshots")
	const (
		regular = "holt-20260101T000000Z.snapshot"
		link    = "holt-20260102T000000Z.snapshot"
	)
	data, _ := saved(t, cl)
	testkit.Must(t, errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, regular), data, 0o600),
		os.Symlink(regular, filepath.Join(dir, link))))
	fetch := func(server, name string) error {
		return backup.NewClient(cl).FetchStored(t.Context(), server, name, func(string) error { return nil })
	}
	testkit.Must(t, fetch("s1", regular))
	for _, name := range []string{"../keyring.json", "../snapshots/" + regular, filepath.Join(dir, regular), link, "holt-20260103T000000Z.snapshot"} {
		if err := fetch("s1", name); !strings.Contains(fmt.Sprint(err), "holt snapshot list --from-server s1") {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := fetch("s2", regular); !strings.Contains(fmt.Sprint(err), "the servers are s1") {
		t.Errorf("an unknown server: %v", err)
	}
}

// The survivor of a lost quorum misses writes that agents have seen, one of which rescues a claim's data.
func TestARecoveryTreatsTheSurvivorsStateLikeABackup(t *testing.T) {
	t.Parallel()
	first := config(t, "s1")
	stopFirst := run(t, first)
	second := joining(t, first, "s2")
	survivor := joining(t, first, "s3")
	stopSecond := run(t, second)
	stopSurvivor := run(t, survivor)
	cl := api(t, first)
	createBoundClaim(t, cl, "rescued")
	testkit.Must(t, cl.Delete(t.Context(), restoredClaims, "default", "rescued", metav1.DeleteOptions{}))
	var claim corev1.PersistentVolumeClaim
	testkit.Must(t, api(t, survivor).Get(t.Context(), restoredClaims, "default", "rescued", &claim)) // it has the deletion now
	stopSurvivor()
	for i := range 50 {
		testkit.Must(t, cl.Create(t.Context(), configMaps, note(fmt.Sprint("missed-", i))))
	}
	seen := statusOf(t, first).Revision
	stopFirst()
	stopSecond()

	agree := func(recovery.Survivor) error { return nil }
	testkit.Must(t, recovery.Recover(t.Context(), stoppedServer(survivor), agree, agree))
	run(t, survivor)
	var recovered corev1.PersistentVolumeClaim
	testkit.Must(t, api(t, survivor).Get(t.Context(), restoredClaims, "default", "rescued", &recovered))
	if recovered.DeletionTimestamp != nil {
		t.Error("the claim is still being deleted")
	}
	revision, err := strconv.ParseUint(recovered.ResourceVersion, 10, 64)
	testkit.Must(t, err)
	if revision <= seen {
		t.Errorf("the claim has the revision %d, but clients have seen %d", revision, seen)
	}
}
