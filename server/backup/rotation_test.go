package backup_test

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/location"
	"github.com/holt-project/holt/server/backup/s3/s3test"
)

func TestARotationIsFollowedByABackup(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a")
		keys := encryption.NewHolder(newRing(t))
		var rotated atomic.Uint64
		var s *backup.Schedule
		start := func() (stop func()) {
			s = schedule(t, dir, c, plenty)
			s.Keep = 10
			s.Saver = backup.NewSaver(c, keys.Ring, here)
			s.KeysRevision = func(fsm.View) uint64 { return rotated.Load() }
			return running(t, s)
		}
		rotateRing := func() { keys.Swap(newRing(t)) }
		rotateState := func() {
			c.create(t, fmt.Sprint("keys-", c.View().Revision()))
			rotated.Store(c.View().Revision())
		}
		expect := func(when, want string) {
			t.Helper()
			time.Sleep(time.Hour)
			synctest.Wait()
			if got := made(t, s); got != want || s.Status().Key != keys.Ring().Primary() {
				t.Errorf("%s: the files are of %s, want %s; the status is %+v", when, got, want, s.Status())
			}
		}
		stop := start()
		c.create(t, "b")
		expect("after another write", "01T00:00")
		rotateRing()
		expect("after a new encryption key", "01T00:00 01T01:00")
		rotateState()
		expect("after a rotation", "01T00:00 01T01:00 01T02:00")
		stop()
		stop = start()
		expect("after a restart", "01T00:00 01T01:00 01T02:00")
		stop()
		rotateState()
		stop = start()
		expect("after a rotation while the server was down", "01T00:00 01T01:00 01T02:00 01T04:00")
		stop()
		rotateRing()
		defer start()()
		expect("after a new encryption key and a crash", "01T00:00 01T01:00 01T02:00 01T04:00 01T05:00")
	})
}

func TestASeriesOfRotationsDisplacesOneOlderBackup(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a")
		keys := encryption.NewHolder(newRing(t))
		s := schedule(t, dir, c, plenty)
		s.Saver = backup.NewSaver(c, keys.Ring, here)
		defer running(t, s)()
		time.Sleep(13 * time.Hour)
		for range 5 {
			keys.Swap(newRing(t))
			time.Sleep(time.Minute)
		}
		synctest.Wait()
		if got := made(t, s); got != "01T06:00 01T12:00 01T13:04" {
			t.Errorf("the files are of %s", got)
		}
	})
}

// uploading gives the schedule an uploader to the directory c/s1 of the store.
func uploading(t *testing.T, s *backup.Schedule, store *s3test.Store, keep int) {
	root, err := location.Open(store.Config, "s3://bucket")
	testkit.Must(t, err)
	s.Uploader = backup.NewUploader(root, here, keep)
}

func TestASeriesOfRotationsKeepsTheOlderBackupsInS3(t *testing.T) {
	store := s3test.New(t)
	c := newCluster(t, "a")
	ring := newRing(t)
	s := schedule(t, t.TempDir(), c, plenty)
	s.Saver = backup.NewSaver(c, holding(ring), here)
	s.Keep = 10
	uploading(t, s, store, 3)
	var names []string
	for _, age := range []time.Duration{13 * time.Hour, 7 * time.Hour, time.Hour, 3 * time.Minute, 2 * time.Minute, time.Minute} {
		name := time.Now().Add(-age).UTC().Format("holt-20060102T150405Z.snapshot")
		names = append(names, "c/s1/"+name)
		testkit.Must(t, os.WriteFile(filepath.Join(s.Dir, name), save(t, c, ring), 0o600))
	}
	for _, name := range names[:4] {
		store.Put(name, "uploaded")
	}
	want := []string{names[1], names[2], names[5]}
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	wg.Go(func() { s.Run(ctx) })
	for tick := time.Tick(10 * time.Millisecond); !slices.Equal(store.Keys(), want) && ctx.Err() == nil; {
		<-tick
	}
	if got := store.Keys(); !slices.Equal(got, want) || s.Status().S3.Key != ring.Primary() {
		t.Errorf("the store has %v, want %v; its status is %+v", got, want, s.Status().S3)
	}
}

func TestRetentionIgnoresBackupsFromBeforeARestore(t *testing.T) {
	const name = "before-restore-19990101T000000Z.snapshot"
	dir := folderWith(t, name)
	synctest.Test(t, func(t *testing.T) {
		s := schedule(t, dir, newCluster(t), plenty)
		defer running(t, s)()
		time.Sleep(19 * time.Hour)
		scheduled, err := filepath.Glob(filepath.Join(dir, "holt-*"))
		testkit.Must(t, err)
		if _, err := os.Stat(filepath.Join(dir, name)); err != nil || len(scheduled) != s.Keep {
			t.Errorf("%v; the scheduled files are %v", err, scheduled)
		}
	})
}

func TestInventoryOfADirectory(t *testing.T) {
	c := newCluster(t, "a")
	ring := newRing(t)
	dir := folderWith(t, "empty")
	for name, content := range map[string][]byte{
		"holt-20000101T000000Z.snapshot":           save(t, c, ring),
		"before-restore-20000101T000000Z.snapshot": save(t, c, ring),
		"renamed": save(t, c, ring),
		"plain":   save(t, c, encryption.Ring{}),
		"notes":   []byte("this file is not a backup"),
	} {
		testkit.Must(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
	testkit.Must(t, os.Mkdir(filepath.Join(dir, "lost+found"), 0o700))
	inventory := backup.NewInventory("s1", dir, nil)
	want := map[string]int{ring.Primary(): 3}
	stores := inventory.Stores(t.Context())
	if len(stores) != 1 || stores[0].Location != "s1:"+dir || stores[0].Error != "" || !maps.Equal(stores[0].Keys, want) {
		t.Errorf("got %+v, want %v", stores, want)
	}
	testkit.Must(t, os.WriteFile(filepath.Join(dir, "newer"), []byte("holt-backup\x02...."), 0o600))
	if store := inventory.Stores(t.Context())[0]; store.Error == "" || !maps.Equal(store.Keys, want) {
		t.Errorf("with a backup in an unknown format: %+v", store)
	}
	if store := backup.NewInventory("s1", filepath.Join(dir, "notes"), nil).Stores(t.Context())[0]; store.Error == "" {
		t.Errorf("an unreadable directory: %+v", store)
	}
	if store := backup.NewInventory("s1", filepath.Join(dir, "none"), nil).Stores(t.Context())[0]; store.Error != "" {
		t.Errorf("a directory that was never created: %+v", store)
	}
}

func TestInventoryOfABucket(t *testing.T) {
	store := s3test.New(t)
	c := newCluster(t, "a")
	ring := newRing(t)
	s := schedule(t, t.TempDir(), c, plenty)
	uploading(t, s, store, 3)
	for _, key := range []string{"c/s1/holt-20000101T000000Z.snapshot", "c/removed/any-name", "c/_images/sha256-0", "other/s1/file"} {
		store.Put(key, string(save(t, c, ring)))
	}
	store.Put("c/notes", "short")
	inventory := backup.NewInventory("s1", s.Dir, s)
	got := inventory.Stores(t.Context())[1]
	if got.Location != "s3://bucket/c/" || got.Error != "" || !maps.Equal(got.Keys, map[string]int{ring.Primary(): 2}) {
		t.Errorf("got %+v", got)
	}
	store.Down.Store(true)
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if got := inventory.Stores(ctx)[1]; got.Error == "" {
		t.Errorf("while the store is down: %+v", got)
	}
}
