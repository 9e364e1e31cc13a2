package volumes

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	"github.com/holt-project/holt/server/backup/volumes/repository"
)

// newResticWorld has the claim a, and runs restic for its backups.
func newResticWorld(t *testing.T) *world {
	w := newWorld(t)
	w.withRestic = true
	w.addClaim("a", "n1", nil)
	return w
}

func (w *world) saveDump(content string) catalog.Backup {
	w.dump = content
	return w.mustBackUp("a")
}

func (w *world) expectDump(backup catalog.Backup, want string) {
	w.t.Helper()
	body, err := w.ask(tenant, holtapi.PathVolumeDump, "volume=a&backup="+backup.ID)
	testkit.Must(w.t, err)
	stream, err := transfer.NewReceiver(strings.NewReader(body))
	testkit.Must(w.t, err)
	if got, err := io.ReadAll(stream); err != nil || string(got) != want {
		w.t.Errorf("got the dump %q, want %q: %v", got, want, err)
	}
}

func (w *world) filesBelow(dir string) (names []string) {
	for name := range w.files() {
		if strings.HasPrefix(name, "_volumes/"+dir) {
			names = append(names, name)
		}
	}
	return names
}

func TestDamageLeadsToANewRepositoryAndAWarning(t *testing.T) {
	w := newResticWorld(t)
	w.Policy.VerifyInterval = time.Hour
	w.saveDump("rows")
	w.verifyRepositories(t.Context())
	if listed := w.listAs(tenant, "a"); listed[0].Verified.IsZero() || w.isDueForVerification(w.contents(), "a") {
		t.Errorf("the backup was not verified: %+v", listed)
	}

	testkit.Must(t, os.Remove(w.Location.Address(w.filesBelow("a/data/")[0])))
	w.duringJob = func(context.Context, volumebackup.Repository) error {
		return &volumebackup.Failure{Cause: volumebackup.CauseRestic, Message: "a pack is missing"}
	}
	_, err := w.tryBackup("a")
	expectError(t, err, "a pack is missing")
	w.duringJob = nil
	w.verifyRepositories(t.Context())
	w.publish(t.Context())
	if status := w.status("a"); !status.LastGood.IsZero() || !strings.Contains(status.Warning, "holt volume forget a") {
		t.Errorf("got the status %+v", status)
	}

	damaged := w.filesBelow("a/")
	good := w.saveDump("rows")
	if good.Volumes[0].Repository != "a_2" || len(w.filesBelow("a/")) != len(damaged) || w.status("a").Warning == "" {
		t.Errorf("got the backup %+v and the status %+v", good, w.status("a"))
	}
	_, err = w.ask(clusterAdmin, holtapi.PathVolumeForget, "volume=a")
	testkit.Must(t, err)
	if left := w.filesBelow("a/"); len(left) > 0 || w.status("a").Warning != "" {
		t.Errorf("the files %v and the status %+v are left", left, w.status("a"))
	}
	w.expectDump(good, "rows")
}

func TestABackupFailsIfItsRepositoryTurnsOutToBeDamaged(t *testing.T) {
	w := newWorld(t)
	w.addClaim("a", "n1", nil)
	w.duringJob = func(ctx context.Context, _ volumebackup.Repository) error {
		return w.recordDamage(ctx, "a", repository.ErrDamaged)
	}
	_, err := w.tryBackup("a")
	expectError(t, err, "run the command again")
	w.expectState("a", volumebackup.Waiting, "no intact backup")

	w.duringJob = nil
	w.withRestic = true
	if again := w.saveDump("rows"); again.Volumes[0].Repository != "a_2" {
		t.Errorf("the second attempt gave %+v", again)
	}
}

func TestAVerificationIsRepeatedUntilItsResultIsRecorded(t *testing.T) {
	w := newWorld(t)
	w.addClaim("a", "n1", nil)
	backup := w.mustBackUp("a")
	testkit.Must(t, w.store.Repository("a").Forget(t.Context(), backup.Volumes[0].Snapshot))
	w.suspect("a")
	w.deposed.Store(true)
	w.verifyRepositories(t.Context())
	w.publish(t.Context())
	if warning := w.status("a").Warning; !strings.Contains(warning, "could not be verified") || !w.isDueForVerification(w.contents(), "a") {
		t.Errorf("no retry is due, or the warning is wrong: %q", warning)
	}
}

func TestAPruneSparesListedAndUnknownSnapshots(t *testing.T) {
	w := newResticWorld(t)
	unknown := w.saveDump("unknown")
	testkit.Must(t, w.store.Catalog.Remove(t.Context(), unknown.ID))
	before := w.filesBelow("a/data/")
	w.saveDump("expired")
	expiredPacks := slices.DeleteFunc(w.filesBelow("a/data/"), func(name string) bool { return slices.Contains(before, name) })
	newest := w.saveDump("newest")
	testkit.Must(t, w.expireBackups(t.Context()))
	// An expiry that was interrupted has noted a snapshot, but has left its backup in the list.
	note := func(r *catalog.Repository) { r.Expired = append(r.Expired, newest.Volumes[0].Snapshot) }
	testkit.Must(t, w.store.Catalog.UpdateRepository(t.Context(), "a", note))
	w.pruneRepositories(t.Context())

	snapshots, err := w.store.Repository("a").Snapshots(t.Context())
	testkit.Must(t, err)
	isLeft := func(pack string) bool { return w.files()[pack] > 0 }
	if len(snapshots) != 2 || slices.ContainsFunc(expiredPacks, isLeft) || len(w.contents().Repositories["a"].Expired) > 0 {
		t.Errorf("the snapshots %v and the files %v are left: %v", snapshots, w.filesBelow("a/data/"), w.repositoryFailures)
	}
	w.expectDump(newest, "newest")
	testkit.Must(t, w.store.Catalog.Add(t.Context(), &unknown))
	w.expectDump(unknown, "unknown")
}

func TestBackupsThatAClaimDependsOnAreNotDeleted(t *testing.T) {
	w := newWorld(t)
	w.addClaim("a", "n1", nil)
	oldest := w.mustBackUp("a")
	w.mustBackUp("a")
	w.mustBackUp("a")
	_, err := w.forget(t.Context(), "a")
	expectError(t, err, "a PVC depends on the backups")

	w.deleteClaim("a")
	w.addClaim("copy", "n1", requestFor(oldest).Annotations())
	testkit.Must(t, w.expireBackups(t.Context()))
	if _, found := w.contents().Backups[oldest.ID]; !found || len(w.contents().Backups) != 2 {
		t.Errorf("the backups %v are left", w.contents().Backups)
	}
	_, err = w.forget(t.Context(), "a")
	expectError(t, err, "a PVC depends on the backups")

	w.deleteClaim("copy")
	deleted, err := w.forget(t.Context(), "a")
	if left := w.filesBelow("a/"); err != nil || len(deleted) != 2 || len(left) > 0 {
		t.Errorf("%d backups were deleted, and %v is left: %v", len(deleted), left, err)
	}
}

func TestAStoredStateKeepsItsBackup(t *testing.T) {
	w := newWorld(t)
	w.addClaim("a", "n1", nil)
	volumes := []catalog.Volume{{Name: "a", Repository: "a", Snapshot: hash("snapshot")}}
	ids := map[int]string{}
	for _, year := range []int{2001, 2002, 2004, 2005} {
		backup := catalog.Backup{ID: catalog.NewID(), Taken: time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC), Volumes: volumes}
		testkit.Must(t, w.store.Catalog.Add(t.Context(), &backup))
		ids[year] = backup.ID
	}
	testkit.Must(t, w.Location.Write(t.Context(), "s2/holt-20030101T000000Z.snapshot", []byte("state")))
	testkit.Must(t, w.expireBackups(t.Context()))
	if left := w.contents().Of("a"); len(left) != 2 || left[1].Backup.ID != ids[2002] {
		t.Errorf("the backups %+v are left", left)
	}
}

func TestOnlyAnAbandonedRepositoryWithoutSnapshotsIsRemoved(t *testing.T) {
	w := newWorld(t)
	for _, name := range []string{"new", "abandoned", "unlisted"} {
		w.addClaim(name, "n1", nil)
	}
	testkit.Must(t, w.store.Catalog.Remove(t.Context(), w.mustBackUp("unlisted").ID))
	unlisted := w.filesBelow("unlisted/")
	w.deleteClaim("abandoned")
	w.deleteClaim("unlisted")
	w.pruneRepositories(t.Context())
	names := w.contents().RepositoryNames()
	if !slices.Equal(names, []string{"new", "unlisted"}) || len(w.filesBelow("abandoned/")) > 0 || len(w.filesBelow("unlisted/")) != len(unlisted) {
		t.Errorf("got the repositories %v and the files %v", names, w.files())
	}
}

func TestAPruneBeginsSoonAfterItsVolumeBecomesIdle(t *testing.T) {
	w := newWorld(t)
	w.addClaim("abandoned", "n1", nil)
	w.deleteClaim("abandoned")
	release, err := w.turns.take(t.Context(), "abandoned")
	testkit.Must(t, err)
	time.AfterFunc(tick+tick/2, release)
	var pruning sync.WaitGroup
	t.Cleanup(pruning.Wait)
	pruning.Go(func() { w.keepPruning(t.Context()) })
	testkit.Await(t, "the repository is removed", func() bool { return len(w.contents().RepositoryNames()) == 0 })
}

// rotate returns the ring from before the rotation.
func (w *world) rotate() encryption.Ring {
	old := w.Keys()
	next, err := old.Add(time.Now())
	testkit.Must(w.t, err)
	added := slices.DeleteFunc(next.IDs(), old.Has)
	next = next.First(added...)
	w.ring.Store(&next)
	return old
}

func TestAKeyIsReleasedOnceEveryRepositoryHasAnother(t *testing.T) {
	w := newResticWorld(t)
	backup := w.saveDump("rows")
	oldRing := w.rotate()
	old := oldRing.Primary()
	expectPending := func() {
		t.Helper()
		if err := w.ReleaseKey(t.Context(), old); !errors.Is(err, ErrKeyPending) {
			t.Fatalf("got %v", err)
		}
	}
	expectPending()
	w.updateKeys(t.Context())
	testkit.Must(t, w.ReleaseKey(t.Context(), old))

	// The catalog still lists a key whose file is lost.
	repo := w.store.Repository("a")
	testkit.Must(t, repo.RemoveKey(t.Context(), w.contents().Repositories["a"].Keys[w.Keys().Primary()]))
	expectPending()
	w.updateKeys(t.Context())
	testkit.Must(t, w.ReleaseKey(t.Context(), old))

	// An export from before the rotation works until the key is dropped.
	credentials, err := w.store.Credentials(t.Context(), "a", oldRing)
	testkit.Must(t, err)
	testkit.Must(t, repo.Dump(t.Context(), credentials, backup.Volumes[0].Snapshot, volumebackup.DumpName, &bytes.Buffer{}))
	remaining, err := w.Keys().Drop(old)
	testkit.Must(t, err)
	w.ring.Store(&remaining)
	w.updateKeys(t.Context())
	if _, err := w.store.Credentials(t.Context(), "a", oldRing); !errors.Is(err, repository.ErrNoKey) {
		t.Errorf("the dropped key gets %v", err)
	}

	// A cluster that was recovered with that export must not condemn what a newer export opens.
	w.ring.Store(&oldRing)
	expectError(t, w.verify(t.Context(), "a"), "it needs an export")
	if damage := w.contents().Repositories["a"].Damage; damage != "" {
		t.Errorf("the repository counts as damaged: %s", damage)
	}
	w.ring.Store(&remaining)
	w.expectDump(backup, "rows")
}

func TestAFailureToAddAKeyIsShownWhileItMatters(t *testing.T) {
	w := newWorld(t)
	w.addClaim("a", "n1", nil)
	w.mustBackUp("a")
	old := w.rotate().Primary()
	w.updateKeys(t.Context()) // restic cannot open the made-up repository
	err := w.ReleaseKey(t.Context(), old)
	w.publish(t.Context())
	if err == nil || errors.Is(err, ErrKeyPending) || !strings.Contains(w.status("a").Warning, "could not be given the new key") {
		t.Errorf("got %v and the status %+v", err, w.status("a"))
	}
	// A backup adds the key too.
	testkit.Must(t, w.recordKey(t.Context(), "a", w.Keys().Primary(), hash("key")))
	w.updateKeys(t.Context())
	w.publish(t.Context())
	if warning := w.status("a").Warning; warning != "" {
		t.Errorf("the warning stays: %s", warning)
	}
}
