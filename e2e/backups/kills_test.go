package backups

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/localcluster"
	"github.com/holt-project/holt/internal/testkit"
)

// shortForm has the cases that run unless HOLT_ALL_KILLS is set.
var shortForm = []string{
	"TestKillsDuringBackups/pause/agent",
	"TestKillsDuringBackups/data/leader",
	"TestKillsDuringPrunes/old-index/leader-restic",
	"TestKillsDuringRestores/new-claim/local/files/node-restic",
	"TestKillsDuringRestores/in-place/local/files/agent",
}

// killEach runs a subtest for each victim of a step. A failure ends the whole test, because it may leave a host down.
func killEach(t *testing.T, step string, victims []victim, test func(*testing.T, victim)) {
	for _, who := range victims {
		name := step + "/" + string(who)
		isSelected := os.Getenv("HOLT_ALL_KILLS") != "" || slices.Contains(shortForm, t.Name()+"/"+name)
		if isSelected && !t.Run(name, func(t *testing.T) { test(t, who) }) {
			t.FailNow()
		}
	}
}

// step is a request to the bucket, and the processes that are involved when it is sent.
type step struct {
	name         string
	method, path string
	victims      []victim
}

var (
	hosts          = []victim{agent, leader}
	withNodeRestic = []victim{agent, leader, nodeRestic}
	onLeader       = []victim{leader, leaderRestic}
)

// The leader creates the repository for a volume's first backup itself, without restic.
var initSteps = []step{
	{"init-key", http.MethodPut, "/keys/", []victim{leader}},
	{"init-config", http.MethodPut, "/config", []victim{leader}},
}

// The leader stores the snapshot only after the node's restic has exited.
var backupSteps = []step{
	{"lock", http.MethodPut, "/locks/", withNodeRestic},
	{"data", http.MethodPut, "/data/", withNodeRestic},
	{"index", http.MethodPut, "/index/", withNodeRestic},
	{"unlock", http.MethodDelete, "/locks/", withNodeRestic},
	{"snapshot", http.MethodPut, "/snapshots/", hosts},
	{"catalog", http.MethodPut, "/_catalog/backup-", hosts},
}

func TestKillsDuringBackups(t *testing.T) {
	programs := harness.RequirePrograms(t)
	t.Parallel()
	r := startRig(t, programs, nil)
	s := r.newSubject(t, "local")
	s.backUp(t)

	killEach(t, "pause", hosts, func(t *testing.T, who victim) {
		s.changeFiles(t)
		backup, resume := s.stopAgentDuringPause(t)
		r.kill(t, who, resume)
		s.checkAfterBackup(t, backup)
	})
	for _, step := range backupSteps {
		killEach(t, step.name, step.victims, func(t *testing.T, who victim) {
			s.changeFiles(t)
			s.killDuringBackup(t, step, who)
		})
	}
	for _, step := range initSteps {
		killEach(t, step.name, step.victims, func(t *testing.T, who victim) {
			fresh := r.newSubject(t, "sized")
			fresh.killDuringBackup(t, step, who)
			fresh.stopPod(t)
		})
	}
	r.checkEverything(t)
}

func (s *subject) killDuringBackup(t *testing.T, step step, who victim) {
	trap := s.rig.proxy.setTrap(t, request(step.method, step.path))
	backup := s.rig.startCommand(t, "backup", s.claim)
	awaitStep(t, trap, backup)
	s.rig.kill(t, who, trap.release)
	s.checkAfterBackup(t, backup)
}

// checkAfterBackup follows the kill during a backup.
func (s *subject) checkAfterBackup(t *testing.T, disturbed *command) {
	want := len(s.backups) + 1
	if disturbed.succeeded(t) {
		want++
	}
	s.backUp(t)
	s.rig.awaitNoRestic(t)
	s.checkBackups(t)
	if len(s.backups) < want {
		t.Fatal("the disturbed command has reported a backup that is not listed")
	}
}

// stopAgentDuringPause starts a backup, and sends SIGSTOP to the agent while the pod is frozen. That keeps the pod frozen
// until the kill. A pause takes only milliseconds, so it tries again if it was too late.
func (s *subject) stopAgentDuringPause(t *testing.T) (backup *command, resume func()) {
	const attempts = 30
	// A request to thaw the pod may already be on its way when the agent stops.
	const settleTime = 300 * time.Millisecond
	r := s.rig
	all, err := r.Local.Hosts(within(t))
	testkit.Must(t, err)
	at := slices.IndexFunc(all, func(h localcluster.Host) bool { return h.Name == r.node })
	process, err := os.FindProcess(all[at].PID)
	testkit.Must(t, err)
	resume = func() { _ = process.Signal(syscall.SIGCONT) } // the agent may have been killed
	t.Cleanup(resume)
	cgroups, err := r.nodeCgroups()
	testkit.Must(t, err)

	for range attempts {
		backup = r.startCommand(t, "backup", s.claim)
		if awaitFrozen(cgroups, backup) {
			testkit.Must(t, process.Signal(syscall.SIGSTOP))
			time.Sleep(settleTime)
			if slices.ContainsFunc(cgroups, isFrozen) {
				return backup, resume
			}
			resume()
		}
		<-backup.done
		testkit.Must(t, backup.err)
	}
	t.Fatalf("the pod was not seen frozen during %d backups", attempts)
	return nil, nil
}

// awaitFrozen returns false if the backup exits first.
func awaitFrozen(cgroups []string, backup *command) bool {
	for !slices.ContainsFunc(cgroups, isFrozen) {
		select {
		case <-backup.done:
			return false
		case <-time.After(100 * time.Microsecond):
		}
	}
	return true
}

// The leader deletes the expired snapshots itself, and then runs restic, which repacks the data that is still needed.
var pruneSteps = []step{
	{"forget", http.MethodDelete, "/snapshots/", []victim{leader}},
	{"lock", http.MethodPut, "/locks/", onLeader},
	{"new-data", http.MethodPut, "/data/", onLeader},
	{"new-index", http.MethodPut, "/index/", onLeader},
	{"old-index", http.MethodDelete, "/index/", onLeader},
	{"old-data", http.MethodDelete, "/data/", onLeader},
}

// TestKillsDuringPrunes keeps only the newest backup of each volume. No command starts a prune, so the interval is short.
func TestKillsDuringPrunes(t *testing.T) {
	programs := harness.RequirePrograms(t)
	t.Parallel()
	r := startRig(t, programs, map[string]string{"snapshot-interval": "2s", "snapshot-s3-keep": "1",
		"backup-keep-all": "0", "backup-keep-daily": "0", "backup-keep-weekly": "0"})
	for _, step := range pruneSteps {
		killEach(t, step.name, step.victims, func(t *testing.T, who victim) {
			r.newSubject(t, "local").killDuringPrune(t, step, who)
		})
	}
	for _, s := range r.subjects {
		s.awaitPruned(t)
	}
	r.checkEverything(t)
}

func (s *subject) killDuringPrune(t *testing.T, step step, who victim) {
	r := s.rig
	first := s.backUp(t)
	isStep := request(step.method, "/"+first.Repository+step.path)
	trap := r.proxy.setTrap(t, func(response *http.Response) bool {
		// A backup sends the same kinds of PUT, but never while its repository is being pruned.
		return isStep(response) && (step.method != http.MethodPut || isPruning(r))
	})
	// The file shares a pack with the others, so a prune has to repack those once the first backup has expired.
	s.change(t, "rm /data/second; ")
	testkit.Must(t, harness.AwaitCommand(within(t), "a backup lacks the file, or a prune has begun", func(context.Context) error {
		if trap.hasCaught() || r.backupsFrom(t, "backups", s.claim)[0].Files < first.Files {
			return nil
		}
		return errors.New("the newest backup still has it")
	}))
	// On a busy machine, further backups would leave no time for a prune. They would also replace the newest backup, which
	// has to survive the kill.
	s.setIncluded(t, false)
	awaitStep(t, trap, nil)
	newest := recordedBackup{r.backupsFrom(t, "backups", s.claim)[0], s.content}
	if newest.Files == first.Files {
		newest.content = first.content
	}
	r.kill(t, who, trap.release)

	s.checkRestore(t, newest)
	s.setIncluded(t, true)
	s.backUp(t)
	s.setIncluded(t, false)
	s.stopPod(t)
}

// isPruning reports whether a write to the repository of the only included claim comes from a prune. While the node's restic is
// backing that claim up, the leader can only be pruning another repository, such as that of the namespace's objects.
func isPruning(r *rig) bool {
	running, _ := r.restics() // after an error, the trap waits for the next request
	isOnNode := func(p resticProcess) bool { return p.host == r.node }
	return slices.ContainsFunc(running, resticProcess.isPrune) && !slices.ContainsFunc(running, isOnNode)
}

// awaitPruned waits until a later prune has finished the work of the killed one, and records the only backup that is left.
func (s *subject) awaitPruned(t *testing.T) {
	var listed []holtapi.VolumeBackup
	testkit.Must(t, harness.AwaitCommand(within(t), "the repository of "+s.claim+" is pruned", func(context.Context) error {
		listed = s.rig.backupsFrom(t, "backups", s.claim)
		if len(listed) > 1 {
			return fmt.Errorf("%d backups are listed", len(listed))
		}
		if record := s.rig.repositoryRecord(t, listed[0].Repository); len(record.Expired) > 0 {
			return fmt.Errorf("it has the expired snapshots %q", record.Expired)
		}
		return nil
	}))
	if listed[0].Damaged {
		t.Fatalf("the backup of %s counts as damaged", s.claim)
	}
	s.backups = map[string]recordedBackup{listed[0].ID: {listed[0], s.content}}
}

// restoreStep is a download during a restore. Each trap needs a new matcher.
type restoreStep struct {
	class, name string
	newMatcher  func() matcher
}

var restoreSteps = []restoreStep{
	{"local", "index", func() matcher { return request(http.MethodGet, "/index/") }},
	{"local", "files", secondDownloadOfFiles},
	{"sized", "files", secondDownloadOfFiles},
}

// secondDownloadOfFiles matches when restic has got some of the files' content, but not all of it.
func secondDownloadOfFiles() matcher {
	isData := request(http.MethodGet, "/data/")
	downloads := 0
	return func(response *http.Response) bool {
		if isData(response) && response.ContentLength >= fileSize {
			downloads++
		}
		return downloads == 2
	}
}

func TestKillsDuringRestores(t *testing.T) {
	programs := harness.RequirePrograms(t)
	t.Parallel()
	r := startRig(t, programs, nil)
	subjects := map[string]*subject{}
	backups := map[string]recordedBackup{}
	for _, class := range classes {
		s := r.newSubject(t, class)
		s.backUp(t)
		s.changeFiles(t) // the second backup then has its files in two packs
		subjects[class] = s
		backups[class] = s.backUp(t)
	}
	for _, step := range restoreSteps {
		s := subjects[step.class]
		name := step.class + "/" + step.name
		killEach(t, "new-claim/"+name, withNodeRestic, func(t *testing.T, who victim) {
			s.killDuringRestore(t, backups[step.class], step.newMatcher(), who)
		})
		killEach(t, "in-place/"+name, withNodeRestic, func(t *testing.T, who victim) {
			s.killDuringRestoreInPlace(t, backups[step.class], step.newMatcher(), who)
		})
	}
	r.checkEverything(t)
}

func (s *subject) killDuringRestore(t *testing.T, backup recordedBackup, step matcher, who victim) {
	r := s.rig
	name := r.newName("restored")
	trap := r.proxy.setTrap(t, step)
	restore := r.startCommand(t, "restore", s.claim, "--backup", backup.ID, "--to", name)
	awaitStep(t, trap, restore)
	r.kill(t, who, trap.release)

	restore.succeeded(t) // the restore continues even if the command has given up
	testkit.Must(t, harness.Await(within(t), "the restore has finished by itself", func(ctx context.Context) error {
		var claim corev1.PersistentVolumeClaim
		err := r.API.Get(ctx, harness.Claims, r.name, name, &claim)
		if err == nil && volumebackup.IsRestoring(&claim) {
			return fmt.Errorf("its status is %+v", volumebackup.StatusOf(&claim))
		}
		return err
	}))
	r.checkAndDelete(t, name, backup)
	s.backUp(t)
	r.awaitNoRestic(t)
	s.checkBackups(t)
}

func (s *subject) killDuringRestoreInPlace(t *testing.T, backup recordedBackup, step matcher, who victim) {
	r := s.rig
	s.changeFiles(t)
	old := s.content
	s.stopPod(t)
	args := []string{"restore", s.claim, "--backup", backup.ID, "--in-place", "--no-backup", "--yes"}
	trap := r.proxy.setTrap(t, step)
	restore := r.startCommand(t, args...)
	awaitStep(t, trap, restore)
	r.kill(t, who, trap.release)

	succeeded := restore.succeeded(t)
	s.startPod(t)
	s.change(t, "")
	isUnchanged := !succeeded && s.content == old
	if !isUnchanged && s.content != backup.content {
		t.Fatalf("the volume has:\n%swant the backup's data:\n%sor, after a failure, the old data:\n%s", s.content, backup.content, old)
	}
	s.backUp(t)
	r.awaitNoRestic(t)
	s.checkBackups(t)

	// What the killed restore has left must not disturb another one.
	s.stopPod(t)
	_, err := r.volume(within(t), args...)
	testkit.Must(t, err)
	s.awaitUnrecordedBackup(t) // the claim has gone back to an earlier backup
	s.startPod(t)
	s.change(t, "")
	if s.content != backup.content {
		t.Fatalf("after the second restore, the volume has:\n%swant:\n%s", s.content, backup.content)
	}
	s.checkBackups(t)
}

func (s *subject) awaitUnrecordedBackup(t *testing.T) {
	testkit.Must(t, harness.AwaitCommand(within(t), "the leader has backed up "+s.claim, func(context.Context) error {
		newest := s.rig.backupsFrom(t, "backups", s.claim)[0]
		if _, isRecorded := s.backups[newest.ID]; isRecorded {
			return fmt.Errorf("its newest backup is still %s", newest.ID)
		}
		return nil
	}))
}
