package disk_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/consensus/disk"
)

// The log of mostlyFree has the entries from firstKept to lastStored.
const (
	firstKept  = 57
	lastStored = 64
)

func entry(index, term uint64, size int) *raft.Log {
	return &raft.Log{Index: index, Term: term, Data: bytes.Repeat([]byte{byte(index)}, size)}
}

func reopen(t *testing.T, s *disk.Storage, dir string) {
	t.Helper()
	if s.Close != nil {
		testkit.Must(t, s.Close())
	}
	var err error
	*s, err = disk.OpenFiles(dir, hclog.NewNullLogger())
	testkit.Must(t, err)
}

// mostlyFree returns a storage whose file has 64 MiB of pages, of which 8 are in use. An earlier process has voted.
func mostlyFree(t *testing.T) (s *disk.Storage, dir string) {
	s = &disk.Storage{}
	dir = t.TempDir()
	reopen(t, s, dir)
	t.Cleanup(func() { testkit.Must(t, s.Close()) })
	var logs []*raft.Log
	for i := range uint64(lastStored) {
		logs = append(logs, entry(i+1, 1, 1<<20))
	}
	testkit.Must(t, errors.Join(s.Log.StoreLogs(logs), s.Log.DeleteRange(1, firstKept-1), s.Stable.Set([]byte("vote"), []byte("s1"))))
	reopen(t, s, dir)
	return s, dir
}

func fileSize(t *testing.T, dir string) int64 {
	t.Helper()
	info, err := os.Stat(filepath.Join(dir, "raft.db"))
	testkit.Must(t, err)
	return info.Size()
}

// wantWhole opens the storage again, and checks the vote and each entry up to last.
func wantWhole(t *testing.T, s *disk.Storage, dir string, last uint64) {
	t.Helper()
	if _, err := os.Stat(filepath.Join(dir, "raft.db.new")); err == nil {
		t.Error("the copy is left over")
	}
	reopen(t, s, dir)
	if vote, err := s.Stable.Get([]byte("vote")); string(vote) != "s1" {
		t.Errorf("the vote is %q: %v", vote, err)
	}
	for i := uint64(firstKept); i <= last; i++ {
		var l raft.Log
		if err := s.Log.GetLog(i, &l); err != nil || l.Index != i || l.Data[len(l.Data)-1] != byte(i) {
			t.Fatalf("entry %d of %d is lost: %v", i, last, err)
		}
	}
}

// during calls write with 1, 2, ... before, during and after a shrink, and returns the last number.
func during(t *testing.T, s *disk.Storage, write func(n uint64) error) (n uint64) {
	var wg sync.WaitGroup
	defer wg.Wait()
	done := make(chan struct{})
	wg.Go(func() {
		defer close(done)
		if err := s.Shrink(t.Context()); err != nil {
			t.Error(err)
		}
	})
	for after := false; !after; {
		select {
		case <-done:
			after = true
		default:
		}
		n++
		testkit.Must(t, write(n))
	}
	return n
}

func TestShrinkKeepsWhatIsWrittenMeanwhile(t *testing.T) {
	s, dir := mostlyFree(t)
	n := during(t, s, func(n uint64) error {
		return errors.Join(s.Log.StoreLog(entry(lastStored+n, 1, 100)), s.Stable.SetUint64([]byte("term"), n))
	})
	if size := fileSize(t, dir); size > 40<<20 {
		t.Errorf("the file still has %d bytes", size)
	}
	if _, err := disk.OpenFiles(dir, hclog.NewNullLogger()); !errors.Is(err, disk.ErrInUse) {
		t.Errorf("the new file is not locked: %v", err)
	}
	wantWhole(t, s, dir, lastStored+n)
	if term, err := s.Stable.GetUint64([]byte("term")); term != n {
		t.Errorf("the term is %d, want %d: %v", term, n, err)
	}
}

func TestShrinkBringsNoRewrittenEntryBack(t *testing.T) {
	s, dir := mostlyFree(t)
	during(t, s, func(n uint64) error {
		var l raft.Log
		if err := s.Log.GetLog(firstKept, &l); err != nil || l.Term != n {
			t.Errorf("the entry has term %d, want %d: %v", l.Term, n, err)
		}
		return s.Log.StoreLog(entry(firstKept, n+1, 100))
	})
	wantWhole(t, s, dir, lastStored)
}

// The removal of an abandoned copy can fail. Its entries may have been rewritten since.
func TestShrinkDoesNotContinueAnEarlierCopy(t *testing.T) {
	s, dir := mostlyFree(t)
	earlier := &disk.Storage{}
	other := t.TempDir()
	reopen(t, earlier, other)
	testkit.Must(t, errors.Join(earlier.Log.StoreLog(entry(lastStored, 1, 1)), earlier.Close()))
	testkit.Must(t, os.Rename(filepath.Join(other, "raft.db"), filepath.Join(dir, "raft.db.new")))
	testkit.Must(t, s.Shrink(t.Context()))
	wantWhole(t, s, dir, lastStored)
}

func TestShrinkOnAFullDiskLosesNothing(t *testing.T) {
	s, dir := mostlyFree(t)
	var limit syscall.Rlimit
	testkit.Must(t, syscall.Getrlimit(syscall.RLIMIT_FSIZE, &limit))
	testkit.Must(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: 9 << 20, Max: limit.Max}))
	err := s.Shrink(t.Context())
	testkit.Must(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &limit))
	if err == nil {
		t.Error("the copy had room")
	}
	testkit.Must(t, s.Log.StoreLog(entry(lastStored+1, 1, 100)))
	wantWhole(t, s, dir, lastStored+1)
	testkit.Must(t, s.Shrink(t.Context()))
	if fileSize(t, dir) > 40<<20 {
		t.Errorf("with room again, the file keeps %d bytes", fileSize(t, dir))
	}
}

func TestUnfinishedFilesOfACrashAreRemoved(t *testing.T) {
	s := &disk.Storage{}
	dir := t.TempDir()
	reopen(t, s, dir)
	left := []string{filepath.Join(dir, "raft.db.new"), filepath.Join(dir, "snapshots", "1-2-3.tmp")}
	testkit.Must(t, errors.Join(os.WriteFile(left[0], []byte("half"), 0o600), os.MkdirAll(filepath.Join(left[1], "state"), 0o700)))
	reopen(t, s, dir)
	testkit.Must(t, s.Close())
	for _, path := range left {
		if _, err := os.Stat(path); err == nil {
			t.Errorf("%s is left over", path)
		}
	}
}
