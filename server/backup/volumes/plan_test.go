package volumes

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/backup/volumes/catalog"

	"github.com/holt-project/holt/internal/testkit"
)

func TestWhenABackupIsDue(t *testing.T) {
	now := monday.Add(10 * time.Hour)
	pv := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "a", CreationTimestamp: metav1.NewTime(now)}}
	volume := target{claim: &corev1.PersistentVolumeClaim{}, pv: pv}
	for backups, want := range map[string]time.Duration{
		"":                    10 * time.Minute,
		"a@1h a@9h":           5 * time.Hour,
		"a@1h":                0,
		"a@11h":               0, // the clock was set back
		"a@9h a_9@10h":        0,
		"a_8@9h a_9@10h":      30 * time.Minute,
		"a@1h a_8@9h a_9@10h": 30 * time.Minute,
		"a_8@9h a@10h":        6 * time.Hour,
	} {
		due := volume.dueAt(parseHistory(backups).contents(), 6*time.Hour, now)
		if got := max(0, due.Sub(now)); got != want {
			t.Errorf("after %q, the next backup is due in %s, want %s", backups, got, want)
		}
	}
	history := parseHistory("a@1h a@9h").contents()
	newest := history.Of("a")[0].Backup
	for name, test := range map[string]struct {
		backup   string
		finished time.Time
		isDue    bool
	}{
		"an earlier backup":                  {"earlier", now, true},
		"the newest backup":                  {newest.ID, now, false},
		"an earlier backup, before the last": {"earlier", newest.Taken.Add(-time.Minute), false},
		"an earlier backup, in the future":   {"earlier", now.Add(time.Hour), false},
	} {
		restored := volumebackup.Restored{Restore: volumebackup.Restore{Backup: test.backup}, Finished: test.finished}
		volume.claim.Annotations = map[string]string{volumebackup.RestoredAnnotation: restored.Encode()}
		if due := volume.dueAt(history, 6*time.Hour, now); due.After(now) == test.isDue {
			t.Errorf("after the restore of %s, the next backup is due at %s", name, due)
		}
	}
	origin := catalog.Backup{ID: "origin", Volumes: []catalog.Volume{{Name: "lost", Claim: "data"}}}
	restored := volumebackup.Restored{Restore: volumebackup.Restore{Backup: origin.ID, Volume: "lost"}}
	volume.claim.Annotations[volumebackup.RestoredAnnotation] = restored.Encode()
	for name, isDue := range map[string]bool{"data": true, "copy": false} {
		volume.claim.Name = name
		if due := volume.dueAt(catalog.NewContents(map[string]catalog.Backup{origin.ID: origin}, nil), 6*time.Hour, now); due.After(now) == isDue {
			t.Errorf("after a restore of PVC data into %s, the first backup is due at %s", name, due)
		}
	}
	volume.claim.UID = "another claim"
	if due := volume.dueAt(parseHistory("a@9h").contents(), 6*time.Hour, now); due.After(now) {
		t.Errorf("an adopted volume is due at %s", due)
	}
}

func TestLongBackupsHoldUpOnlyTheirOwnNamespace(t *testing.T) {
	var all slots
	expectRoom := func(want bool, node, namespace string, after time.Duration) {
		t.Helper()
		if got := all.hasRoomFor(&slot{node: node, namespace: namespace}, monday.Add(after)); got != want {
			t.Errorf("room for %s on %s after %s: got %t", namespace, node, after, got)
		}
	}
	for range maxBackupsPerNode {
		all.running = append(all.running, &slot{node: "n1", namespace: "slow", began: monday})
	}
	expectRoom(false, "n1", "other", time.Minute)
	expectRoom(true, "n2", "slow", time.Minute)
	for range maxBackups - maxBackupsPerNode {
		all.running = append(all.running, &slot{node: "n2", namespace: "slow", began: monday})
	}
	expectRoom(false, "n3", "other", time.Minute)
	expectRoom(false, "n3", "slow", time.Hour)
	expectRoom(true, "n1", "other", time.Hour)
}

func TestAChoreYieldsItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var all turns
		choreErr := make(chan error, 1)
		go func() {
			choreErr <- all.whenIdle(t.Context(), []string{"a", "b"}, func(ctx context.Context) error {
				<-ctx.Done()
				return errors.New("restic was killed")
			})
		}()
		synctest.Wait()
		release, err := all.take(t.Context(), "b", "c")
		testkit.Must(t, err)
		if err := <-choreErr; !errors.Is(err, errYielded) {
			t.Errorf("the running chore returns %v", err)
		}
		if err := all.whenIdle(t.Context(), []string{"a", "c"}, nil); !errors.Is(err, errYielded) {
			t.Errorf("the next chore returns %v", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if _, err := all.take(ctx, "a", "c"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a second operation gets %v", err)
		}
		release()
		_, err = all.take(t.Context(), "a", "b", "c")
		testkit.Must(t, err)
	})
}

func TestAChoreYieldsToTheScheduleOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var all turns
		for i, step := range []struct {
			take func(context.Context, ...string) (func(), error)
			want error
		}{{all.takeScheduled, errYielded}, {all.take, errYielded}, {all.takeScheduled, nil}, {all.takeScheduled, errYielded}} {
			choreErr := make(chan error, 1)
			go func() {
				choreErr <- all.whenIdle(t.Context(), []string{"a", deletionsIn("a")}, func(ctx context.Context) error {
					sleep.For(ctx, time.Hour)
					return ctx.Err()
				})
			}()
			synctest.Wait()
			release, err := step.take(t.Context(), "a")
			testkit.Must(t, err)
			release()
			if err := <-choreErr; !errors.Is(err, step.want) {
				t.Errorf("run %d returns %v, want %v", i+1, err, step.want)
			}
		}
	})
}
