package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/selectednode"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
)

// fakeLeader serves the routes of backups, and the claims of the namespace shop, to a user who may read nothing else.
type fakeLeader struct {
	mu     sync.Mutex
	listed []holtapi.BackedUpClaim
	// updates has the last update of each operation, by the end of its path and its claim, as in "backup data".
	updates map[string]holtapi.BackupUpdate
	// finish changes a new claim as the leader does by the time that the command looks at it.
	finish func(*corev1.PersistentVolumeClaim)
	// admit changes a new claim before the command sees it. It may be nil.
	admit func(*corev1.PersistentVolumeClaim)
	// claims has the claims as they are now, and created has the last one as the command has sent it.
	claims  map[string]*corev1.PersistentVolumeClaim
	created corev1.PersistentVolumeClaim
	// operations lists the requests that have started one.
	operations []string
}

func morning(hour int) time.Time { return time.Date(2026, 3, 1, hour, 0, 0, 5e8, time.Local) }

func listedClaim(name string, state volumebackup.State, backups ...holtapi.VolumeBackup) holtapi.BackedUpClaim {
	return holtapi.BackedUpClaim{Namespace: "shop", Name: name, Protection: &volumebackup.Protection{State: state}, Backups: backups}
}

func backupAt(hour int) holtapi.VolumeBackup {
	return holtapi.VolumeBackup{ID: fmt.Sprint("b", hour), Volume: "pvc-1", Taken: morning(hour), Files: 1, Bytes: 100 << 20, Node: "a",
		Spec: corev1.PersistentVolumeClaimSpec{StorageClassName: new("local"),
			Resources: corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Mi")}}}}
}

func useLeader(t *testing.T, listed ...holtapi.BackedUpClaim) *fakeLeader {
	l := &fakeLeader{listed: listed, claims: map[string]*corev1.PersistentVolumeClaim{}, updates: map[string]holtapi.BackupUpdate{}}
	l.finish = func(claim *corev1.PersistentVolumeClaim) {
		request, _ := volumebackup.RestoreOf(claim)
		claim.Annotations = map[string]string{volumebackup.RestoredAnnotation: volumebackup.Restored{Restore: request}.Encode()}
	}
	useHandler(t, l.serve)
	return l
}

func (l *fakeLeader) serve(w http.ResponseWriter, r *http.Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	answer := func(value any) { _ = json.NewEncoder(w).Encode(value) }
	query := r.URL.Query()
	claimName := query.Get(holtapi.ParamClaim)
	base := path.Base(r.URL.Path)
	switch {
	case r.URL.Path == holtapi.PathVolumeBackups:
		selected := []holtapi.BackedUpClaim{}
		for _, claim := range l.listed {
			if claimName == "" || claim.Name == claimName {
				selected = append(selected, claim)
			}
		}
		answer(selected)
	case r.URL.Path == holtapi.PathVolumeDump:
		out, _ := transfer.NewSender(w, transfer.Info{})
		fmt.Fprint(out, "dump of "+query.Get(holtapi.ParamBackup))
		var cause error
		if text := l.updates["dump"].Error; text != "" {
			cause = errors.New(text)
		}
		_ = out.End(cause)
	case r.URL.Path == holtapi.PathTakeRecoveryPoint && l.updates["all"].Done:
		answer(l.updates["all"])
	case r.URL.Path == holtapi.PathTakeRecoveryPoint:
		l.operations = append(l.operations, "point")
		answer(l.updates["point"])
	case strings.HasPrefix(r.URL.Path, holtapi.VolumeBackupsPrefix):
		operation := strings.TrimSpace(base + " " + claimName)
		l.operations = append(l.operations, operation)
		answer(l.updates[operation])
	case base == "persistentvolumeclaims":
		l.created = corev1.PersistentVolumeClaim{}
		_ = json.NewDecoder(r.Body).Decode(&l.created)
		if l.claims[l.created.Name] != nil {
			answerError(w, apierrors.NewAlreadyExists(corev1.Resource(base), l.created.Name))
			return
		}
		if l.admit != nil {
			l.admit(&l.created)
		}
		l.claims[l.created.Name] = l.created.DeepCopy()
		l.finish(l.claims[l.created.Name])
		answer(l.created)
	case strings.Contains(r.URL.Path, "/persistentvolumeclaims/") && l.claims[base] != nil:
		answer(l.claims[base])
		if r.Method == http.MethodDelete {
			delete(l.claims, base)
		}
	case strings.Contains(r.URL.Path, "/persistentvolumeclaims/"):
		answerError(w, apierrors.NewNotFound(corev1.Resource("persistentvolumeclaims"), base))
	case base == "pods":
		answer(corev1.PodList{})
	default:
		answerError(w, apierrors.NewForbidden(corev1.Resource(base), "", errors.New("denied")))
	}
}

// wantVolumeOutput runs holt volume, and looks for each part in its standard output, its error output and its error.
func wantVolumeOutput(t *testing.T, line string, succeeds bool, parts ...string) {
	t.Helper()
	var stdout, stderr strings.Builder
	err := execute(t.Context(), strings.Fields("volume "+line), &stdout, &stderr)
	got := strings.Join(strings.Fields(fmt.Sprintln(&stdout, &stderr, err)), " ")
	for _, part := range parts {
		if succeeds != (err == nil) || !strings.Contains(got, part) {
			t.Errorf("holt volume %s: want %q and success (%t), got: %s", line, part, succeeds, got)
		}
	}
}

func TestABackupIsSelected(t *testing.T) {
	damaged := backupAt(8)
	damaged.Damaged = true
	l := useLeader(t, listedClaim("data", volumebackup.Protected, backupAt(9), damaged, backupAt(7)),
		listedClaim("broken", volumebackup.Failing, damaged), listedClaim("new", volumebackup.Waiting))
	at := func(hour int) string { return " --at " + morning(hour).Format(time.RFC3339) }
	wantVolumeOutput(t, "dump data", true, "dump of b9")
	wantVolumeOutput(t, "dump data"+at(9), true, "dump of b9")
	wantVolumeOutput(t, "dump data"+at(8), true, "dump of b7", "Skipping the backup from 2026-03-01 08:00:00", "--backup b8")
	wantVolumeOutput(t, "dump data --backup b8", true, "dump of b8")
	wantVolumeOutput(t, "dump data"+at(6), false, "its oldest is from 2026-03-01 07:00:00", "holt volume backups data -n shop")
	wantVolumeOutput(t, "dump data --backup b1", false, `has no backup "b1"`)
	wantVolumeOutput(t, "dump broken", false, "no matching backup that is intact")
	wantVolumeOutput(t, "dump new", false, "PVC new has no backups")
	wantVolumeOutput(t, "dump other", false, "the namespace shop has no PVC other")
	l.updates["dump"] = holtapi.BackupUpdate{Error: "the bucket is unreachable"}
	wantVolumeOutput(t, "dump data", false, "the output is incomplete: the leader reports: the bucket is unreachable")
}

func TestARepeatedRestoreDoesNotUndoTheFirst(t *testing.T) {
	replaced := backupAt(9)
	replaced.BeforeRestore = true
	useLeader(t, listedClaim("data", volumebackup.Protected, replaced, backupAt(7)), listedClaim("new", volumebackup.Protected, replaced))
	wantVolumeOutput(t, "restore data", true, "Backup b7 was taken", "pass --backup b9")
	wantVolumeOutput(t, "restore new", false, "only backups from before a restore", "pass --backup b9")
	wantVolumeOutput(t, "restore new --backup b9", true, "Backup b9 was taken")
}

func TestARestoreCreatesAClaim(t *testing.T) {
	earlier := backupAt(7)
	earlier.Volume = "pvc-0"
	deleted := holtapi.BackedUpClaim{Namespace: "shop", Name: "gone", Backups: []holtapi.VolumeBackup{backupAt(9)}}
	dump := backupAt(9)
	dump.Dump = true
	l := useLeader(t, listedClaim("data", volumebackup.Protected, backupAt(9), earlier), deleted, listedClaim("db", volumebackup.Protected, dump))

	wantVolumeOutput(t, "restore data", true, "100.0Mi in 1 file.", "An earlier PVC had the same name", "--backup b7",
		"Restored and verified PVC data-20260301-090000.")
	request, _ := volumebackup.RestoreOf(&l.created)
	if request != (volumebackup.Restore{Backup: "b9", Volume: "pvc-1"}) || l.created.Annotations[selectednode.Annotation] != "a" {
		t.Errorf("the new claim has the annotations %v", l.created.Annotations)
	}
	wantVolumeOutput(t, "restore data", false, "already exists; choose another name with --to")
	wantVolumeOutput(t, "restore gone --storage-class sized", true, "Restored and verified PVC gone.")
	if spec := l.created.Spec; *spec.StorageClassName != "sized" || spec.Resources.Requests.Storage().String() != "128Mi" {
		t.Errorf("the new claim has %+v", spec)
	}
	wantVolumeOutput(t, "restore db", false, "holt volume dump db -n shop --backup b9")
	l.listed[0].Volume = earlier.Volume
	wantVolumeOutput(t, "restore data --to recovered", true, "That backup is of another PVC with the same name", "--backup b7")

	l.finish = func(claim *corev1.PersistentVolumeClaim) { claim.DeletionTimestamp = new(metav1.Now()) }
	wantVolumeOutput(t, "restore data --to deleted", false, "PVC deleted was deleted during the restore")
	l.finish = func(claim *corev1.PersistentVolumeClaim) { delete(claim.Annotations, transfer.IncompleteAnnotation) }
	wantVolumeOutput(t, "restore data --to canceled", false, "the restore was canceled")
	l.finish = func(claim *corev1.PersistentVolumeClaim) { claim.Annotations = nil }
	wantVolumeOutput(t, "restore data --to released", false, "the restore was canceled")

	l.admit = func(claim *corev1.PersistentVolumeClaim) { delete(claim.Annotations, transfer.IncompleteAnnotation) }
	wantVolumeOutput(t, "restore data --to unmarked", false, "nothing was restored", "admission webhooks")
	if l.claims["unmarked"] != nil {
		t.Error("a claim that nothing will fill is left for the pods")
	}
}

func TestABackupFromAnotherNamespaceMustBeNamed(t *testing.T) {
	foreign := backupAt(9)
	foreign.Grant = "granted"
	useLeader(t, listedClaim("data", volumebackup.Protected, foreign, backupAt(7)), listedClaim("new", volumebackup.Waiting, foreign))
	wantVolumeOutput(t, "backups data", true, "the backups of volume pvc-1 are from another namespace")
	wantVolumeOutput(t, "restore data", true, "Backup b7 was taken", "To use it anyway, pass --backup b9")
	wantVolumeOutput(t, "restore new", false, "no matching backup from the present namespace", "pass --backup b9")
	wantVolumeOutput(t, "restore new --backup b9", true, "The users of the present namespace will get its data")
}

func TestTheStepsForADumpHaveTheAwaitedBackup(t *testing.T) {
	dumps := []holtapi.VolumeBackup{backupAt(9), backupAt(7)}
	for i := range dumps {
		dumps[i].Dump = true
	}
	l := useLeader(t, listedClaim("db", volumebackup.Restoring, dumps...))
	l.claims["db"] = &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Annotations: volumebackup.Restore{Backup: "b7"}.Annotations()}}
	wantVolumeOutput(t, "restore db", false, "holt volume dump db -n shop --backup b7")
}

func TestARestoreInPlaceAsksFirst(t *testing.T) {
	l := useLeader(t, listedClaim("data", volumebackup.Protected, backupAt(9), backupAt(7)))
	wantVolumeOutput(t, "restore data --in-place --yes", false, "leave out --in-place")
	l.claims["data"] = &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "data"},
		Spec: corev1.PersistentVolumeClaimSpec{VolumeName: "pvc-1"}, Status: corev1.PersistentVolumeClaimStatus{Phase: corev1.ClaimBound}}
	wantVolumeOutput(t, "restore data --in-place", false, "--yes")
	wantVolumeOutput(t, "forget pvc-1", false, "--yes")
	if len(l.operations) > 0 {
		t.Fatalf("%q have run without consent", l.operations)
	}
	l.updates["point"] = holtapi.BackupUpdate{Error: "the bucket is full"}
	wantVolumeOutput(t, "restore data --in-place --yes", false, "the bucket is full", "pass --no-backup")
	if len(l.operations) != 1 {
		t.Fatalf("%q have run although the recovery point has failed", l.operations)
	}
	wantVolumeOutput(t, "restore data --in-place --yes --no-backup", false, "either all of its old data or all of the backup")
	l.updates["point"] = holtapi.BackupUpdate{Done: true, Point: &holtapi.RecoveryPoint{ID: "p1", Complete: true}}
	wantVolumeOutput(t, "restore data --in-place --yes", false, "it is not known whether the operation has finished",
		"either all of its old data or all of the backup", "Took the recovery point p1")
	l.updates["restore data"] = holtapi.BackupUpdate{Done: true}
	wantVolumeOutput(t, "restore data --in-place --yes", true, "Restored and verified PVC data.")
	wantVolumeOutput(t, "restore data --in-place --yes --no-backup --backup b7", true, "may bring back the replaced data")
	l.updates["forget"] = holtapi.BackupUpdate{Done: true, Claims: l.listed}
	wantVolumeOutput(t, "forget pvc-1 --yes", true, "Deleted 2 backups of volume pvc-1.")
}

func TestABackupOfAllClaimsTakesAPointAndRepeatsNoClaim(t *testing.T) {
	data := listedClaim("data", volumebackup.Protected, backupAt(9))
	l := useLeader(t, listedClaim("bad", volumebackup.Failing), data)
	claims := []holtapi.PointClaim{{Name: "bad", Missing: "the node is full"}, {Name: "data", Backup: &data.Backups[0]}}
	l.updates["all"] = holtapi.BackupUpdate{Done: true, Point: &holtapi.RecoveryPoint{Namespace: "shop", Claims: claims}, Claims: []holtapi.BackedUpClaim{data}}
	l.updates["state"] = holtapi.BackupUpdate{Done: true}

	wantVolumeOutput(t, "backup --all", false, "data b9", "shop/bad: the node is full")
	if got := strings.Join(l.operations, ", "); got != "state" {
		t.Errorf("the operations were: %s", got)
	}
}

func TestABackupOfAllClaimsContinuesAfterAFailure(t *testing.T) {
	data := listedClaim("data", volumebackup.Protected, backupAt(9))
	log := listedClaim("log", volumebackup.Protected, backupAt(9))
	bad := listedClaim("bad", volumebackup.Failing)
	bad.Protection.Reason = "the node is full"
	l := useLeader(t, bad, listedClaim("cache", volumebackup.Excluded), data, holtapi.BackedUpClaim{Namespace: "shop", Name: "gone"}, log)
	l.updates["backup bad"] = holtapi.BackupUpdate{Error: bad.Protection.Reason}
	l.updates["backup data"] = holtapi.BackupUpdate{Done: true, Claims: []holtapi.BackedUpClaim{data, log}}
	l.updates["state"] = holtapi.BackupUpdate{Done: true}

	wantVolumeOutput(t, "backup --all", false, "log b9 2026-03-01 09:00:00 1 100.0Mi", "shop/bad: the node is full", "Backed up the cluster's state")
	if got := strings.Join(l.operations, ", "); got != "point, backup bad, backup data, state" {
		t.Errorf("the operations were: %s", got)
	}
	wantVolumeOutput(t, "backup data -o json", true, `"id"`, `"b9"`)
	l.updates["backup data"].Claims[1].Namespace = "blog"
	wantVolumeOutput(t, "backup data", true, "shop/data b9", "blog/log b9")
	wantVolumeOutput(t, "backups", true, "shop bad Failing - - - 0", "shop gone Deleted", "shop/bad: the node is full")
}

func TestKeysDropWaitsForTheBackupsOfVolumes(t *testing.T) {
	testkit.Slow(t)
	var requests atomic.Int32
	useHandler(t, func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) > 1 {
			w.WriteHeader(http.StatusNoContent)
			return
		}
		status := metav1.Status{Status: metav1.StatusFailure, Code: holtapi.StatusDropPending, Message: "2 repositories need the key"}
		answerError(w, &apierrors.StatusError{ErrStatus: status})
	})
	var stdout, stderr strings.Builder
	testkit.Must(t, execute(t.Context(), []string{"keys", "drop", "abc"}, &stdout, &stderr))
	if stdout.String() != "key abc is dropped\n" || !strings.Contains(stderr.String(), "Waiting, because 2 repositories need the key.") {
		t.Errorf("stdout: %q\nstderr: %q", &stdout, &stderr)
	}
}
