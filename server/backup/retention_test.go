package backup_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/location"
	"github.com/holt-project/holt/server/backup/s3/s3test"
)

// folderWith returns a folder with empty files.
func folderWith(t *testing.T, names ...string) string {
	dir := t.TempDir()
	for _, name := range names {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestOtherProgramsHalvesStay(t *testing.T) {
	dir := folderWith(t, "database.dump.new")
	synctest.Test(t, func(t *testing.T) { running(t, schedule(t, dir, newCluster(t), plenty))() })
	if _, err := os.Stat(filepath.Join(dir, "database.dump.new")); err != nil {
		t.Error(err)
	}
}

func TestFilesOfAWrongClockGoFirst(t *testing.T) {
	dir := folderWith(t, "holt-20900101T000000Z.snapshot", "holt-20900102T000000Z.snapshot", "holt-20900103T000000Z.snapshot")
	synctest.Test(t, func(t *testing.T) {
		s := schedule(t, dir, newCluster(t), plenty)
		defer running(t, s)()
		time.Sleep(13 * time.Hour)
		if got := made(t, s); got != "01T00:00 01T06:00 01T12:00" {
			t.Errorf("the files are of %s", got)
		}
	})
}

func TestADamagedFileHoldsUpNoUpload(t *testing.T) {
	const (
		sound   = "holt-20010101T000000Z.snapshot"
		damaged = "holt-20020101T000000Z.snapshot"
	)
	store := s3test.New(t)
	s := schedule(t, folderWith(t, damaged), newCluster(t), plenty)
	s.Interval = 200 * 365 * 24 * time.Hour // no further file is due
	root, openErr := location.Open(store.Config, "s3://bucket")
	saved, saveErr := s.Saver.Begin(t.Context(), false)
	f, err := os.Create(filepath.Join(s.Dir, sound))
	err = errors.Join(openErr, saveErr, err)
	if err == nil {
		err = errors.Join(saved.Write(f), f.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	s.Uploader = backup.NewUploader(root, backup.Header{Cluster: "c", Server: "s"}, 2)
	store.Put("c/s/holt-20000101T000000Z.snapshot", "stays in place of the damaged file")
	store.Put("c/s/holt-29990101T000000Z.snapshot", "of a wrong clock")
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	wg.Go(func() { s.Run(ctx) })
	for tick := time.Tick(10 * time.Millisecond); s.Status().S3.Error == "" && ctx.Err() == nil; {
		<-tick
	}
	keys := fmt.Sprint(store.Keys())
	failure := s.Status().S3.Error
	if keys != "[c/s/holt-20000101T000000Z.snapshot c/s/"+sound+"]" || !strings.Contains(failure, damaged) {
		t.Errorf("the store has %s, and the error is %q", keys, failure)
	}
}
