package backup_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/location"
	"github.com/holt-project/holt/server/backup/s3"
	"github.com/holt-project/holt/server/backup/s3/s3test"
)

// copyingToDirectory returns a schedule with an uploader, and the cluster's directory in its location.
func copyingToDirectory(t *testing.T, c *cluster, dir string) (*backup.Schedule, location.Location) {
	root, err := location.Open(s3.Config{}, dir)
	testkit.Must(t, err)
	s := schedule(t, t.TempDir(), c, plenty)
	s.Uploader = backup.NewUploader(root, here, s.Keep)
	return s, root.Cluster(here.Cluster)
}

func storedTimes(t *testing.T, cluster location.Location) string {
	t.Helper()
	stored, err := backup.ListStored(t.Context(), cluster)
	testkit.Must(t, err)
	var times []string
	for _, b := range stored {
		times = append(times, b.Created.Format(time.TimeOnly))
	}
	return strings.Join(times, " ")
}

func TestSaveNowKeepsTheScheduleAndTheOlderBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, cluster := copyingToDirectory(t, newCluster(t, "a"), t.TempDir())
		defer running(t, s)()
		expect := func(when, want string) {
			t.Helper()
			if got := storedTimes(t, cluster); got != want {
				t.Errorf("%s: the location has %s, want %s", when, got, want)
			}
		}
		var calls sync.WaitGroup
		for range 5 {
			calls.Go(func() {
				if err := s.SaveNow(t.Context()); err != nil {
					t.Error(err)
				}
			})
		}
		calls.Wait()
		expect("after concurrent calls in the second of a backup", "00:00:01 00:00:00")
		time.Sleep(7*time.Hour - time.Second)
		for range 5 {
			testkit.Must(t, s.SaveNow(t.Context()))
		}
		synctest.Wait()
		expect("after a burst", "07:00:04 06:00:00 00:00:00")
		time.Sleep(5 * time.Hour)
		expect("after the next regular backup", "12:00:00 06:00:00 00:00:00")
	})
}

func TestSaveNowIsNotDatedBeforeTheCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, cluster := copyingToDirectory(t, newCluster(t, "a"), t.TempDir())
		defer running(t, s)()
		time.Sleep(time.Minute + 300*time.Millisecond)
		testkit.Must(t, s.SaveNow(t.Context()))
		if got := storedTimes(t, cluster); got != "00:01:01 00:00:00" {
			t.Errorf("the location has %s", got)
		}
	})
}

func TestSaveNowReturnsTheErrorOfItsAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a")
		dir := filepath.Join(t.TempDir(), "unmounted")
		s, cluster := copyingToDirectory(t, c, dir)
		defer running(t, s)()
		if err := s.SaveNow(t.Context()); !strings.Contains(fmt.Sprint(err), "mount its disk") {
			t.Errorf("without the directory: %v", err)
		}
		partial := cluster.Address("s1/holt-19990101T000000Z.snapshot.new123")
		testkit.Must(t, os.MkdirAll(filepath.Dir(partial), 0o700))
		testkit.Must(t, os.WriteFile(partial, nil, 0o600))
		noQuorum := errors.New("no quorum")
		c.lost.set(noQuorum)
		if err := s.SaveNow(t.Context()); !errors.Is(err, noQuorum) {
			t.Errorf("without a quorum: %v", err)
		}
		c.lost.set(nil)
		testkit.Must(t, s.SaveNow(t.Context()))
		if got := storedTimes(t, cluster); !strings.HasPrefix(got, "00:00:02") {
			t.Errorf("a call has waited for a retry: the location has %s", got)
		}
		if _, err := os.Stat(partial); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("what a crash has left: %v", err)
		}
	})
}

func TestListings(t *testing.T) {
	store := s3test.New(t)
	keys := []string{
		"prod/c/_images/blob",
		"prod/c/s1/by-hand.holt",
		"prod/c/s1/holt-20010101T000000Z.snapshot",
		"prod/c/s1/holt-29990101T000000Z.snapshot",
		"prod/c/s2/holt-20020101T000000Z.snapshot",
		"prod/c/saved-by-hand.holt",
	}
	for _, key := range append(keys, "prod/c/_volumes/holt-20030101T000000Z.snapshot") {
		store.Put(key, "content")
	}
	cluster, err := location.Open(store.Config, "s3://bucket/prod/c")
	testkit.Must(t, err)
	stored, err := backup.ListStored(t.Context(), cluster)
	testkit.Must(t, err)
	var got []string
	for _, b := range stored {
		got = append(got, "prod/c/"+b.Name)
	}
	if want := []string{keys[4], keys[2], keys[3]}; fmt.Sprint(got) != fmt.Sprint(want) || stored[0].Server != "s2" {
		t.Errorf("got %+v, want %v", stored, want)
	}
	for address, want := range map[string][]string{"": keys, "prod/c/": keys, "prod/c/s1/holt-": keys[2:4], "none": nil} {
		files, err := backup.ListAt(t.Context(), store.Config, "s3://bucket/"+address)
		testkit.Must(t, err)
		got = nil
		for _, file := range files {
			got = append(got, strings.TrimPrefix(file.Key, "s3://bucket/"))
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%q has %v, want %v", address, got, want)
		}
	}
}
