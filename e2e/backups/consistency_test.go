package backups

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/debianimage"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

// diskSize leaves room for the restored volumes, which go to the trash. The disks are sparse files.
const diskSize = 16 << 30

var (
	// fileSystems has the file system of each agent.
	fileSystems = []string{"ext4", "xfs"}
	classes     = []string{"local", "sized"}
)

// TestConsistency takes HOLT_BACKUPS backups of each busy database, spread evenly over the file systems and classes. It
// restores every one, and checks that the database is intact and has all commits from before the backup.
func TestConsistency(t *testing.T) {
	programs := harness.RequirePrograms(t)
	total, err := strconv.Atoi(cmp.Or(os.Getenv("HOLT_BACKUPS"), "4"))
	if err != nil || total < 1 {
		t.Fatal("HOLT_BACKUPS must be a positive number")
	}
	combinations := len(fileSystems) * len(classes)
	rounds := (total + combinations - 1) / combinations
	c := startDatabaseCluster(t, programs)

	var mu sync.Mutex
	pauses := map[string][]time.Duration{} // by file system, guarded by mu
	for _, class := range classes {
		// The series run side by side, because each one spends much of its time waiting.
		var running sync.WaitGroup
		for i, fileSystem := range fileSystems {
			for _, db := range []database{postgres, sqlite} {
				name := db.name + "-" + fileSystem + "-" + class
				running.Go(func() {
					t.Run(name, func(t *testing.T) {
						s := series{namespace: c.newNamespace(t, name), db: db}
						measured := s.run(t, c.Agents()[i].Name, class, rounds)
						t.Log(describePauses(measured))
						mu.Lock()
						defer mu.Unlock()
						pauses[fileSystem] = append(pauses[fileSystem], measured...)
					})
				})
			}
		}
		running.Wait()
	}
	for _, fileSystem := range fileSystems {
		if measured := pauses[fileSystem]; len(measured) > 0 {
			t.Logf("on %s, %s", fileSystem, describePauses(measured))
		}
	}
}

func startDatabaseCluster(t *testing.T, programs harness.Programs) cluster {
	postgresImage, err := debianimage.PostgresWithTools()
	testkit.Must(t, err)
	sqliteImage, err := debianimage.Shell(sqlite.image, "sqlite3 sleep")
	testkit.Must(t, err)
	// The test measures the pauses, and must not fail because a busy machine has made one longer.
	flags := map[string]string{"backup-to": t.TempDir(), "backup-max-pause": "1m"}
	c := startCluster(t, programs, harness.Size{Servers: 1, Agents: len(fileSystems), ServerFlags: flags}, postgresImage, sqliteImage)
	_, err = c.MoveToDisks(within(t), diskSize, c.Agents()[0])
	testkit.Must(t, err)
	_, err = c.MoveToXFS(within(t), diskSize, c.Agents()[1])
	testkit.Must(t, err)
	return c
}

func describePauses(pauses []time.Duration) string {
	sorted := slices.Sorted(slices.Values(pauses))
	median := sorted[len(sorted)/2]
	longest := sorted[len(sorted)-1]
	return fmt.Sprintf("backups: %d, median pause: %s, longest pause: %s",
		len(sorted), median.Round(time.Millisecond), longest.Round(time.Millisecond))
}

// series is the backups of one running database.
type series struct {
	namespace
	db database
}

// run starts the database, backs it up and checks the backup in each round, and returns the pauses.
func (s series) run(t *testing.T, node, class string, rounds int) (pauses []time.Duration) {
	mounts := map[string]string{}
	for _, claim := range s.db.claims {
		s.createClaim(t, harness.Claim(claim, class, "128Mi"))
		mounts[claim] = claim
	}
	pod := s.newPod("db", s.db.image, mounts, s.db.containers...)
	pod.Spec.NodeSelector = map[string]string{corev1.LabelHostname: node}
	lives := s.startPod(t, pod)

	committed := make([]int, writers)
	for round := range rounds {
		committed = s.awaitCommits(t, committed)
		backup := s.backupsFrom(t, "backup", s.db.claims[0])[0]
		if backup.Pause.Duration <= 0 {
			t.Errorf("backup %d reports no pause", round+1)
		}
		pauses = append(pauses, backup.Pause.Duration)
		restored := s.restoreAndCheck(t, backup.ID, round+1)
		for i := range writers {
			if restored[i] < committed[i] {
				t.Fatalf("backup %d has lost commits: the writers had %v before it began, but it has %v", round+1, committed, restored)
			}
		}
		committed = restored
	}
	s.awaitCommits(t, committed)
	if now := s.lives(t, "db"); now != lives {
		t.Errorf("the database has restarted: it was %s, and is now %s", lives, now)
	}
	s.stopPod(t, "db")
	return pauses
}

// awaitCommits waits until every writer has committed more than before, and returns the new counts. Both databases show a
// commit to readers before they acknowledge it, so the counts include every acknowledged commit.
func (s series) awaitCommits(t *testing.T, before []int) (counts []int) {
	t.Helper()
	testkit.Must(t, harness.AwaitCommand(within(t), "every writer has committed", func(ctx context.Context) error {
		out, err := s.exec(ctx, "db", s.db.countCommits)
		if err != nil {
			return err
		}
		counts, err = parseCounts(out)
		if err != nil {
			return err
		}
		for i := range writers {
			if counts[i] <= before[i] {
				return fmt.Errorf("writer %d still has %d commits", i+1, counts[i])
			}
		}
		return nil
	}))
	return counts
}

// restoreAndCheck restores all claims of a backup, checks the database in them, and returns the commits of each writer.
func (s series) restoreAndCheck(t *testing.T, backup string, round int) []int {
	t.Helper()
	mounts := map[string]string{}
	for _, claim := range s.db.claims {
		mounts[claim] = fmt.Sprintf("%s-%d", claim, round)
		_, err := s.volume(within(t), "restore", claim, "--backup", backup, "--to", mounts[claim])
		testkit.Must(t, err)
	}
	log := s.runPod(t, s.newPod(fmt.Sprintf("check-%d", round), s.db.image, mounts, s.db.check))
	for _, claim := range mounts {
		s.delete(t, harness.Claims, claim)
	}
	counts, err := parseCounts(log)
	testkit.Must(t, err)
	return counts
}

func parseCounts(text string) (counts []int, err error) {
	for field := range strings.FieldsSeq(text) {
		count, err := strconv.Atoi(field)
		if err != nil {
			return nil, fmt.Errorf("want only numbers of commits, got %q", text)
		}
		counts = append(counts, count)
	}
	if len(counts) != writers {
		return nil, fmt.Errorf("want the commits of %d writers, got %q", writers, text)
	}
	return counts, nil
}
