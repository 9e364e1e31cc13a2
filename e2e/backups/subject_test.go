package backups

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
)

const (
	shellImage = "holt.local/shell:1"
	// fileSize is far more than restic needs to describe a directory, so the size of a download tells the two apart.
	fileSize = 128 << 10
	// describeContent fails on a stray directory, and lists hidden files too.
	describeContent = `cd /data; for file in * .[!.]*; do [ ! -e "$file" ] || sha256sum "$file"; done`
)

// subject is a claim with a pod of the same name, and the record of what its backups must contain.
type subject struct {
	rig   *rig
	claim string
	// lives is the result of namespace.lives while the pod is running, and empty otherwise.
	lives string
	// content is the output of describeContent for the volume, as of the last change.
	content string
	// backups has every backup that has been listed, by its ID.
	backups map[string]recordedBackup
}

type recordedBackup struct {
	holtapi.VolumeBackup
	content string
}

// newSubject returns a subject with a few files. No scheduled backup can see it before it has them.
func (r *rig) newSubject(t *testing.T, class string) *subject {
	t.Helper()
	s := &subject{rig: r, claim: r.newName(class), backups: map[string]recordedBackup{}}
	r.subjects = append(r.subjects, s)
	claim := harness.Claim(s.claim, class, "64Mi")
	claim.Annotations = map[string]string{volumebackup.IncludeAnnotation: "false"}
	r.createClaim(t, claim)
	s.startPod(t)
	s.change(t, writeRandom("first")+writeRandom("second")+writeRandom("third"))
	s.setIncluded(t, true)
	return s
}

func writeRandom(file string) string {
	return fmt.Sprintf("head -c %d /dev/urandom >/data/%s; ", fileSize, file)
}

func (s *subject) startPod(t *testing.T) {
	t.Helper()
	const idle = "trap exit TERM; sleep infinity & wait"
	s.lives = s.rig.startPod(t, s.rig.newPod(s.claim, shellImage, map[string]string{"data": s.claim}, idle))
}

func (s *subject) stopPod(t *testing.T) {
	t.Helper()
	s.rig.stopPod(t, s.claim)
	s.lives = ""
}

func (s *subject) setIncluded(t *testing.T, included bool) {
	t.Helper()
	patch := fmt.Appendf(nil, `{"metadata": {"annotations": {%q: "%t"}}}`, volumebackup.IncludeAnnotation, included)
	claim := harness.Claim(s.claim, "", "0")
	testkit.Must(t, s.rig.API.Patch(within(t), harness.Claims, s.rig.name, s.claim, "", types.MergePatchType, patch, claim))
}

// change runs a script in the pod, and notes the volume's content afterwards.
func (s *subject) change(t *testing.T, script string) {
	t.Helper()
	var err error
	s.content, err = s.rig.exec(within(t), s.claim, script+describeContent)
	testkit.Must(t, err)
}

// changeFiles replaces one file and adds another, so the next backup needs both new data and the data of earlier ones.
func (s *subject) changeFiles(t *testing.T) {
	t.Helper()
	s.change(t, writeRandom("first")+writeRandom(s.rig.newName("file")))
}

// backUp takes a backup and records it. That must work at the first attempt.
func (s *subject) backUp(t *testing.T) recordedBackup {
	t.Helper()
	backup := recordedBackup{s.rig.backupsFrom(t, "backup", s.claim)[0], s.content}
	s.backups[backup.ID] = backup
	return backup
}

// checkBackups is the cheap check: each recorded backup is still listed and has its snapshot, and stock restic finds all the
// data that the snapshots need. It also records the backups that a disturbed command or the leader's retry has taken, so it
// must be called before the content changes.
func (s *subject) checkBackups(t *testing.T) {
	t.Helper()
	listed := s.rig.backupsFrom(t, "backups", s.claim)
	name := listed[0].Repository
	snapshots := strings.Join(s.rig.objects(t, "/"+name+"/snapshots/"), " ")
	for _, backup := range listed {
		if backup.Damaged || backup.Repository != name || !strings.Contains(snapshots, backup.Snapshot) {
			t.Fatalf("backup %s is damaged, or its snapshot is not in repository %s: %+v", backup.ID, name, backup)
		}
		if _, known := s.backups[backup.ID]; !known {
			s.backups[backup.ID] = recordedBackup{backup, s.content}
		}
	}
	if len(listed) != len(s.backups) {
		t.Fatalf("%s has had the backups %v, but only these are listed: %+v", s.claim, slices.Sorted(maps.Keys(s.backups)), listed)
	}
	if locks := s.rig.objects(t, "/"+name+"/locks/"); len(locks) > 0 {
		t.Fatalf("a successful backup has left locks behind: %q", locks)
	}
	s.rig.restic(t, name, "check", "--no-lock")
}

// checkRestore restores a backup into a new claim, and compares that with the recorded content.
func (s *subject) checkRestore(t *testing.T, backup recordedBackup) {
	t.Helper()
	claim := s.rig.newName("restored")
	_, err := s.rig.volume(within(t), "restore", s.claim, "--backup", backup.ID, "--to", claim)
	testkit.Must(t, err)
	s.rig.checkAndDelete(t, claim, backup)
}

func (r *rig) checkAndDelete(t *testing.T, claim string, backup recordedBackup) {
	t.Helper()
	got := r.runPod(t, r.newPod(claim, shellImage, map[string]string{"data": claim}, describeContent))
	if got != backup.content {
		t.Fatalf("backup %s was restored as:\n%swant:\n%s", backup.ID, got, backup.content)
	}
	r.delete(t, harness.Claims, claim)
}

// checkEverything restores every recorded backup, and has stock restic read all data. restic locks each repository for that,
// so a stale lock fails the test too.
func (r *rig) checkEverything(t *testing.T) {
	repositories := map[string]bool{}
	for _, s := range r.subjects {
		for _, backup := range s.backups {
			s.checkRestore(t, backup)
			repositories[backup.Repository] = true
		}
	}
	r.awaitNoRestic(t)
	for name := range repositories {
		r.restic(t, name, "check", "--read-data")
	}
}
