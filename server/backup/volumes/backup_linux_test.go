package volumes

import (
	"context"
	"errors"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup/s3/s3test"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

// groups lists the claims of each backup, sorted.
func (w *world) groups() string {
	var groups []string
	for _, backup := range w.contents().Backups {
		var claims []string
		for _, volume := range backup.Volumes {
			claims = append(claims, volume.Claim)
		}
		groups = append(groups, strings.Join(claims, "+"))
	}
	slices.Sort(groups)
	return strings.Join(groups, " ")
}

func TestTheClaimsOfAPodAreBackedUpTogether(t *testing.T) {
	w := newWorld(t)
	for _, name := range []string{"a", "b", "c", "alone"} {
		w.addClaim(name, "n1", nil)
	}
	w.addClaim("elsewhere", "n2", nil)
	w.addClaim("cache", "n1", map[string]string{volumebackup.IncludeAnnotation: "false"})
	w.addPod("one", "a", "b", "cache")
	w.addPod("two", "b", "c")
	w.pass()
	w.pass()
	if got := w.groups(); got != "a+b+c alone elsewhere" {
		t.Errorf("got the backups %q", got)
	}
	w.expectState("c", volumebackup.Protected, "")
	w.expectState("cache", volumebackup.Excluded, "opted out")
	_, err := w.tryBackup("cache")
	expectError(t, err, "opted out")

	revision := w.State.View().Revision()
	w.pass()
	if w.State.View().Revision() != revision {
		t.Error("a pass without work has written to the cluster")
	}
	for _, pod := range ct.List[*corev1.Pod](w.cluster) {
		w.cluster.Remove(pod)
	}
	if backup := w.mustBackUp("c"); len(backup.Volumes) != 3 {
		t.Errorf("after the pods have stopped, the backup has only %+v", backup.Volumes)
	}
}

func TestTheLoopsBackUpAndSaveTheState(t *testing.T) {
	w := newWorld(t)
	w.addClaim("a", "n1", nil)
	var saved atomic.Bool
	w.SaveState = func(context.Context) error {
		saved.Store(true)
		return nil
	}
	ctx, cancel := context.WithCancel(t.Context())
	var leading sync.WaitGroup
	leading.Go(func() { w.Lead(ctx, w.cluster.Writer) })
	defer leading.Wait()
	defer cancel()
	testkit.Await(t, "the claim and the state are backed up", func() bool { return saved.Load() && !w.status("a").LastGood.IsZero() })
}

func TestAGroupFailsAsAWholeAndLeavesNoSnapshot(t *testing.T) {
	w := newWorld(t)
	w.addClaim("a", "n1", nil)
	w.addClaim("b", "n1", nil)
	w.addPod("db", "a", "b")
	var calls atomic.Int32
	w.duringJob = func(context.Context, volumebackup.Repository) error {
		if calls.Add(1) != 2 {
			return nil
		}
		return &volumebackup.Failure{Cause: volumebackup.CauseUnprotected, Message: "restart the pod"}
	}
	w.pass()
	w.pass()
	snapshots, err := w.store.Repository("a").Snapshots(t.Context())
	if err != nil || len(snapshots) > 0 || w.groups() != "" || calls.Load() != 2 {
		t.Errorf("after %d calls, there are the snapshots %v and the backups %q: %v", calls.Load(), snapshots, w.groups(), err)
	}
	w.expectState("a", volumebackup.Unprotected, "restart the pod")

	w.beginTerm(w.Service)
	testkit.Must(t, w.refresh(t.Context()))
	w.publish(t.Context())
	w.expectState("b", volumebackup.Unprotected, "restart the pod")
	w.pass()
	w.expectState("b", volumebackup.Protected, "")
}

func TestAClaimThatChangesMeanwhileGetsNoBackup(t *testing.T) {
	w := newWorld(t)
	for _, name := range []string{"deleted", "importing", "queued"} {
		w.addClaim(name, "n1", nil)
	}
	w.duringJob = func(context.Context, volumebackup.Repository) error {
		w.deleteClaim("deleted")
		return nil
	}
	_, err := w.tryBackup("deleted")
	expectError(t, err, "was deleted during the backup")
	w.duringJob = func(context.Context, volumebackup.Repository) error {
		w.annotate("importing", map[string]string{transfer.IncompleteAnnotation: "true"})
		return nil
	}
	_, err = w.tryBackup("importing")
	expectError(t, err, "has begun during the backup")
	_, err = w.backUpNow(t.Context(), "default", "queued", func(volumebackup.Progress) {
		w.annotate("queued", volumebackup.Restore{}.Annotations())
	})
	expectError(t, err, "is still being restored")
	if got := w.groups(); got != "" {
		t.Errorf("got the backups %q", got)
	}
}

func TestOnlyTheNodeOfARunningJobReachesItsSession(t *testing.T) {
	w := newWorld(t)
	w.addClaim("a", "n1", nil)
	var config string
	expect := func(user string, want int) {
		if code, _ := w.call(user, "GET", config, ""); code != want {
			t.Errorf("%s gets the status %d, want %d", user, code, want)
		}
	}
	w.duringJob = func(_ context.Context, repository volumebackup.Repository) error {
		config = repository.URL + "/config"
		expect("system:node:n1", http.StatusOK)
		expect("system:node:n2", http.StatusGone)
		expect(clusterAdmin, http.StatusGone)
		return nil
	}
	w.mustBackUp("a")
	expect("system:node:n1", http.StatusGone)
}

func TestAJobEndsWhenItsNodeIsLost(t *testing.T) {
	w := newWorld(t)
	w.addClaim("a", "n1", nil)
	w.duringJob = func(ctx context.Context, _ volumebackup.Repository) error {
		ct.EditStatus(w.cluster, "n1", func(node *corev1.Node) { node.Status.Conditions = nil })
		select {
		case <-ctx.Done():
		case <-time.After(time.Minute):
		}
		return errors.New("the agent has hung")
	}
	w.pass()
	w.expectState("a", volumebackup.Failing, "node n1 was not Ready")
}

func TestABrokenBucketIsReportedAndHarmsNoBackup(t *testing.T) {
	store := s3test.New(t)
	w := newWorldAt(t, store.Config, "s3://bucket/holt")
	w.addClaim("a", "n1", nil)
	credentials, err := os.ReadFile(store.Config.CredentialsFile)
	testkit.Must(t, err)
	useWrongKey := func(wrong bool) {
		text := string(credentials)
		if wrong {
			text = strings.ReplaceAll(text, "=secret", "=wrong")
		}
		testkit.Must(t, os.WriteFile(store.Config.CredentialsFile, []byte(text), 0o600))
	}
	const full = "the bucket is full"
	for want, setBroken := range map[string]func(bool){full: store.Full.Store, "try again later": store.Down.Store, "check the credentials": useWrongKey} {
		last := w.mustBackUp("a")
		w.expectState("a", volumebackup.Protected, "")
		before := w.files()
		setBroken(true)
		_, err := w.tryBackup("a")
		expectError(t, err, want)
		w.expectState("a", volumebackup.Failing, locationFailed)
		// A full bucket stays usable, because restores need only to read it.
		if err := w.refresh(t.Context()); (err == nil) != (want == full) || !strings.Contains(w.clusterProblem(), want) {
			t.Errorf("%s: the refresh returns %v, and the cluster's problem is %q", want, err, w.clusterProblem())
		}
		if got := w.status("a").LastGood; !got.Equal(last.Taken.Truncate(time.Second)) {
			t.Errorf("%s: the last good backup is from %s", want, got)
		}
		setBroken(false)
		w.expectFiles(before)
		testkit.Must(t, w.refresh(t.Context()))
		if want == full { // only a write shows that there is room again
			w.mustBackUp("a")
		}
		if problem := w.clusterProblem(); problem != "" {
			t.Errorf("%s: the problem stays: %s", want, problem)
		}
	}
}

func TestAnUnmountedDirectoryIsNotTakenForAnEmptyOne(t *testing.T) {
	w := newWorld(t)
	w.addClaim("a", "n1", nil)
	w.mustBackUp("a")
	disk := t.TempDir() + "/disk"
	testkit.Must(t, os.Rename(w.Address, disk))
	testkit.Must(t, os.Mkdir(w.Address, 0o700))
	_, err := w.tryBackup("a")
	expectError(t, err, "mount the same disk")
	expectError(t, w.verify(t.Context(), "a"), "mount the same disk")
	expectError(t, w.refresh(t.Context()), "mount the same disk")
	w.expectFiles(nil)

	testkit.Must(t, os.Remove(w.Address))
	testkit.Must(t, os.Rename(disk, w.Address))
	testkit.Must(t, w.refresh(t.Context()))
	if backup := w.mustBackUp("a"); backup.Volumes[0].Repository != "a" || w.status("a").Warning != "" {
		t.Errorf("the repository counts as damaged: %+v", w.status("a"))
	}
}

func TestTheAdviceForAnEmptiedDirectoryWorks(t *testing.T) {
	w := newWorld(t)
	w.addClaim("a", "n1", nil)
	w.mustBackUp("a")
	testkit.Must(t, os.RemoveAll(w.store.files.String()))
	_, err := w.tryBackup("a")
	expectError(t, err, deleteSettingsCommand)
	settings, _ := w.State.View().Get(settingsKey)
	w.cluster.Remove(settings.Value)
	w.publish(t.Context())
	testkit.Must(t, w.refresh(t.Context()))
	if problem := w.clusterProblem(); problem != "" || !w.status("a").LastGood.IsZero() {
		t.Errorf("got the problem %q and the status %+v", problem, w.status("a"))
	}
}

func TestAnEmptiedBucketProtectsNoClaim(t *testing.T) {
	w := newWorldAt(t, s3test.New(t).Config, "s3://bucket/holt")
	w.addClaim("a", "n1", nil)
	w.addClaim("b", "n1", nil)
	w.mustBackUp("a")
	w.mustBackUp("b")
	original := w.takeFiles()
	_, err := w.tryBackup("a")
	expectError(t, err, "bring the bucket's content back")
	w.expectState("b", volumebackup.Unprotected, "lacks the backups")
	w.expectFiles(nil)

	w.putFiles(original)
	testkit.Must(t, w.refresh(t.Context()))
	w.mustBackUp("a")
	w.expectState("a", volumebackup.Protected, "")
	w.expectState("b", volumebackup.Protected, "")
}

func TestABackupThatHasVanishedIsTakenAgain(t *testing.T) {
	w := newWorld(t)
	w.addClaim("a", "n1", nil)
	w.addClaim("b", "n1", nil)
	older := w.mustBackUp("a")
	older.Taken = older.Taken.Add(-time.Minute)
	testkit.Must(t, w.store.Catalog.Add(t.Context(), &older))
	w.mustBackUp("b")
	olderCopy := w.takeFiles()
	w.putFiles(olderCopy)
	w.mustBackUp("a")
	w.takeFiles()
	w.putFiles(olderCopy)

	w.beginTerm(w.Service) // a new leader has never seen the lost backup
	testkit.Must(t, w.refresh(t.Context()))
	w.publish(t.Context())
	w.expectState("a", volumebackup.Failing, "has disappeared from the location")
	w.expectState("b", volumebackup.Protected, "")
	w.pass()
	w.expectState("a", volumebackup.Protected, "")
	if got := w.groups(); got != "a a b" {
		t.Errorf("got the backups %q", got)
	}
}

func TestForgetBelievesOnlyThePresentLocation(t *testing.T) {
	w := newWorld(t)
	w.addClaim("a", "n1", nil)
	w.mustBackUp("a")
	intact := w.takeFiles()
	w.putFiles(intact)
	testkit.Must(t, w.recordDamage(t.Context(), "a", errors.New("a pack is missing")))
	w.putFiles(intact)
	_, err := w.forget(t.Context(), "a")
	expectError(t, err, "nothing was deleted")
}

// takeFiles empties the location, and returns what it had.
func (w *world) takeFiles() map[string][]byte {
	contents := map[string][]byte{}
	for name, size := range w.files() {
		var err error
		contents[name], err = w.Location.Read(w.t.Context(), name, size)
		testkit.Must(w.t, err)
		testkit.Must(w.t, w.Location.Delete(w.t.Context(), name))
	}
	return contents
}

func (w *world) putFiles(contents map[string][]byte) {
	for name, content := range contents {
		testkit.Must(w.t, w.Location.Write(w.t.Context(), name, content))
	}
}

func TestADamagedListIsReported(t *testing.T) {
	w := newWorld(t)
	testkit.Must(t, w.store.files.Write(t.Context(), "_catalog/backup-000000000000.json", []byte("{")))
	testkit.Must(t, w.refresh(t.Context()))
	if problem := w.clusterProblem(); !strings.Contains(problem, "backup-000000000000.json") {
		t.Errorf("got the problem %q", problem)
	}
}

func TestADeposedLeaderChangesNothing(t *testing.T) {
	w := newWorld(t)
	w.addClaim("a", "n1", nil)
	w.mustBackUp("a")
	w.mustBackUp("a")
	testkit.Must(t, w.expireBackups(t.Context()))
	w.mustBackUp("a")
	before := w.files()
	w.duringJob = func(context.Context, volumebackup.Repository) error {
		w.deposed.Store(true)
		return nil
	}
	_, err := w.tryBackup("a")
	expectError(t, err, "the leader has changed")

	w.deleteClaim("a")
	expectNoChange := func(want string) {
		expectError(t, w.expireBackups(t.Context()), want)
		expectError(t, w.prune(t.Context(), "a"), want)
		_, err := w.forget(t.Context(), "a")
		expectError(t, err, want)
		w.expectFiles(before)
	}
	expectNoChange("the leader has changed")
	// A leader that is cut off does not know yet that it is deposed.
	w.deposed.Store(false)
	w.Linearize = func(context.Context) error { return errors.New("no majority") }
	expectNoChange("no majority")
}
