package recovery_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/location"
	"github.com/holt-project/holt/server/backup/recovery"
	"github.com/holt-project/holt/server/backup/s3/s3test"
)

// backupAt returns the name of a scheduled backup in its cluster's directory.
func backupAt(at time.Time) string { return at.UTC().Format("old/holt-20060102T150405Z.snapshot") }

func newRing(t *testing.T) encryption.Ring {
	ring, err := encryption.NewRing(time.Now())
	testkit.Must(t, err)
	return ring
}

// emptyBackup returns a backup without objects, encrypted with the ring.
func emptyBackup(t *testing.T, ring encryption.Ring) []byte {
	state := fsm.New(fsm.NewSchema(nil), 0).View()
	header := backup.Header{Cluster: "c", Server: "old", Digest: state.Digest()}
	var file bytes.Buffer
	testkit.Must(t, backup.Write(&file, header, ring, state))
	return file.Bytes()
}

func TestFindBackup(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	keys := newRing(t)
	file := emptyBackup(t, keys)

	const (
		address = "s3://bucket/holt"
		own     = "aaaaaaaaaaaaaaaa"
		other   = "bbbbbbbbbbbbbbbb"
	)
	store := s3test.New(t).Config
	root, err := location.Open(store, address)
	testkit.Must(t, err)
	day := func(n int) time.Time { return time.Date(2020, 1, n, 0, 0, 0, 0, time.UTC) }
	otherKeys := newRing(t)
	for name, content := range map[string][]byte{
		own + "/" + backupAt(day(2)):   file,
		own + "/" + backupAt(day(3)):   file,
		own + "/" + backupAt(day(4)):   file[:len(file)-1],
		own + "/" + backupAt(day(5)):   emptyBackup(t, newRing(t)),
		own + "/" + backupAt(day(7)):   emptyBackup(t, encryption.Ring{}),
		other + "/" + backupAt(day(6)): emptyBackup(t, otherKeys),
	} {
		testkit.Must(t, root.Write(ctx, name, content))
	}
	bothKeys, err := keys.With(otherKeys)
	testkit.Must(t, err)
	for _, test := range []struct {
		choice recovery.BackupChoice
		want   string
	}{
		{recovery.BackupChoice{Keys: keys}, own + "/" + backupAt(day(3)) + ", 3 skipped"},
		{recovery.BackupChoice{Keys: keys, At: day(3).Add(-time.Second)}, own + "/" + backupAt(day(2)) + ", 0 skipped"},
		{recovery.BackupChoice{Keys: keys, At: day(1)}, "pass a --restore-at of 2020-01-02T00:00:00Z or later"},
		{recovery.BackupChoice{Keys: otherKeys}, other + "/" + backupAt(day(6)) + ", 0 skipped"},
		{recovery.BackupChoice{Keys: newRing(t)}, "the keys open no backup"},
		{recovery.BackupChoice{Keys: bothKeys}, "choose one with --restore-cluster"},
		{recovery.BackupChoice{Keys: bothKeys, Cluster: "bbb"}, other + "/" + backupAt(day(6)) + ", 0 skipped"},
		{recovery.BackupChoice{Keys: keys, Cluster: "ccc"}, "has only these clusters"},
		{recovery.BackupChoice{Keys: keys, Cluster: other}, "no backup of the cluster's state can be used"},
	} {
		found, err := recovery.FindBackup(ctx, store, address, test.choice)
		if got := fmt.Sprintf("%s, %d skipped, %v", found.Address, len(found.Skipped), err); !strings.Contains(got, test.want) {
			t.Errorf("got %s\nwant %s", got, test.want)
		}
		if found.SkippedUnreadable != (len(found.Skipped) > 0) {
			t.Errorf("%s: a drill would misjudge the skipped backups %v", test.want, found.Skipped)
		}
	}
	if !recovery.IsLocation(ctx, store, address) || recovery.IsLocation(ctx, store, root.Address(own+"/"+backupAt(day(2)))) {
		t.Error("IsLocation confuses the location and a file")
	}
}
