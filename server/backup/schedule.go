package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// retryDelay is the delay after a failure, unless the interval is shorter.
	retryDelay = time.Minute
	// keysCheckInterval is how often the schedule checks whether the keys have changed.
	keysCheckInterval = 2 * time.Second
	// diskReserve is the disk space that a scheduled backup leaves free, in bytes. The Raft log is often on the same disk,
	// and a server exits if it cannot write its log.
	diskReserve = 256 << 20
	// spaceCheckBytes is how many bytes are written between two checks of the free space.
	spaceCheckBytes = 4 << 20
)

// ErrDiskFull means that a file was not written because it would have filled the disk.
var ErrDiskFull = errors.New("too little space is left on the disk")

// Schedule writes a backup at regular intervals and after each rotation of keys, and removes old ones.
type Schedule struct {
	// Dir is the directory of the files; Run creates it. Files with other names in it are left alone.
	Dir string
	// Interval is the time between two files, and Keep is how many files to keep. Both are positive.
	Interval time.Duration
	Keep     int
	Saver    *Saver
	// KeysRevision, unless nil, returns the revision at which the keys in the state last changed. It returns 0 during a
	// rotation.
	KeysRevision func(fsm.View) uint64
	// Uploader, unless nil, copies the files to a location.
	Uploader *Uploader
	// Free returns how many bytes the file system of a directory has left. Nil asks the kernel.
	Free func(dir string) (uint64, error)
	Log  *slog.Logger

	mu        sync.Mutex
	lastError string // why the last attempt failed; empty if it did not; guarded by mu
	latest    Header // of the newest readable file; zero if there is none; guarded by mu
	// request is shared by the calls of SaveNow that wait for the next backup to begin. It may be nil. Guarded by mu.
	request *saveRequest
	// interrupt ends Run's current wait. It may be nil. Guarded by mu.
	interrupt context.CancelFunc
}

// Entry is one scheduled file.
type Entry struct {
	Name string `json:"name"`
	// Bytes is the size of the file.
	Bytes int64 `json:"bytes"`
	Header
	// Error explains why the file cannot be read. If it is set, Header is empty.
	Error string `json:"error,omitempty"`
}

// Status describes the state of a schedule.
type Status struct {
	Dir string `json:"dir"`
	// Newest is when the newest file was made; zero if there is none.
	Newest time.Time `json:"newest,omitzero"`
	// Key is the ID of the key that encrypts the newest readable file. It is empty if that is not known.
	Key string `json:"key,omitempty"`
	// Error is why the last attempt failed; empty if it did not.
	Error string `json:"error,omitempty"`
	// S3 is the status of the copies in the location, which may also be a directory. It is nil without a location.
	S3 *Status `json:"s3,omitempty"`
}

// Run works until ctx ends. A restart of the server does not change when the next file is due.
func (s *Schedule) Run(ctx context.Context) {
	// A failure here is only logged. If the directory is unusable, each snapshot fails with its own error and is retried.
	err := os.MkdirAll(s.Dir, 0o700)
	if err == nil {
		err = s.removePartialFiles()
	}
	if err != nil {
		s.Log.Error("cannot use the directory for scheduled snapshots", "error", err)
	}
	s.setLatest(s.newestHeader())
	if s.Uploader != nil {
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() { s.Uploader.run(ctx, s) })
	}
	// If the directory is empty or unreadable, newest returns the zero time, so the first snapshot is due at once.
	wait := min(time.Until(s.newest().Add(s.Interval)), s.Interval) // the clock may have been set back
	due := time.Now().Add(max(0, wait))
	s.waitUntilDue(ctx, due)
	for s.waitForNewName(ctx) {
		request := s.takeRequest()
		isRegular := !time.Now().Before(due) || s.predatesKeys()
		name, err := s.backUp(ctx)
		if ctx.Err() == nil {
			s.recordResult(err)
		}
		s.passOn(request, name, err)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			s.Log.Error("the scheduled snapshot failed; retrying", "error", err)
			s.pause(ctx, min(s.Interval, retryDelay))
			continue
		}
		if isRegular {
			due = time.Now().Add(s.Interval)
		}
		s.waitUntilDue(ctx, due)
	}
}

// waitUntilDue returns when the time has come, the keys have changed, SaveNow is called, or ctx ends.
func (s *Schedule) waitUntilDue(ctx context.Context, due time.Time) {
	for time.Now().Before(due) && s.pause(ctx, min(keysCheckInterval, time.Until(due))) {
		if s.predatesKeys() {
			return
		}
	}
}

// waitForNewName waits until a new file would get a later name than the newest one, because names only have whole seconds.
// It returns false if ctx has ended.
func (s *Schedule) waitForNewName(ctx context.Context) bool {
	wait := time.Until(s.newest().Add(time.Second))
	if wait > 0 {
		sleep.For(ctx, wait)
	}
	return ctx.Err() == nil
}

// predatesKeys reports whether the newest backup is from before a rotation. It compares the file's header with the
// current keys, so a server also notices a rotation that happened while it was down.
func (s *Schedule) predatesKeys() bool {
	s.mu.Lock()
	latest := s.latest
	s.mu.Unlock()
	if latest.Key != s.Saver.ring().Primary() {
		return true
	}
	return s.KeysRevision != nil && latest.Revision < s.KeysRevision(s.Saver.state.View())
}

// newestHeader returns the header of the newest readable file. Without one it returns the zero header, which predates all
// keys.
func (s *Schedule) newestHeader() Header {
	names, _ := s.names() // an incomplete listing can only cause an additional backup
	for _, name := range slices.Backward(names) {
		entry := s.entry(name)
		if entry.Error == "" {
			return entry.Header
		}
	}
	return Header{}
}

func (s *Schedule) setLatest(h Header) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.latest = h
}

// removePartialFiles removes the scheduled files that a crash has left half-written.
func (s *Schedule) removePartialFiles() error {
	// If ReadDir or a removal fails, the remaining entries are still handled, and all errors are returned together.
	entries, err := os.ReadDir(s.Dir)
	for _, e := range entries {
		name, partial := strings.CutSuffix(e.Name(), datadir.HalfSuffix)
		if _, scheduled := timeOf(name); partial && scheduled {
			err = errors.Join(err, os.Remove(filepath.Join(s.Dir, e.Name())))
		}
	}
	return err
}

// backUp writes a backup, and then removes the surplus old ones. It removes none if the write failed. If only a removal
// fails, the new backup stays, and its name is returned with the error.
func (s *Schedule) backUp(ctx context.Context) (name string, err error) {
	saved, err := s.Saver.Begin(ctx, false)
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(s.Dir, 0o700); err != nil {
		return "", err
	}
	name = nameAt(saved.Created)
	err = datadir.Replace(filepath.Join(s.Dir, name), func(w io.Writer) error {
		return saved.Write(&spaceCheckingWriter{ctx: ctx, w: w, checkSpace: s.checkFreeSpace})
	})
	if err != nil {
		return "", err
	}
	written := saved.Header
	written.Key = saved.ring.Primary()
	s.setLatest(written)
	s.Log.Info("a scheduled snapshot was written", "name", name, "revision", saved.Revision)
	return name, s.prune()
}

// prune removes all but Keep files. It continues past any failure, and returns all errors together. An
// incomplete listing is safe, because it can only lead to fewer removals.
func (s *Schedule) prune() error {
	names, err := s.names()
	for _, name := range surplus(names, s.Keep, s.Interval, nil) {
		err = errors.Join(err, os.Remove(filepath.Join(s.Dir, name)))
	}
	return err
}

// names returns the names of the files, the oldest first.
func (s *Schedule) names() ([]string, error) {
	entries, err := os.ReadDir(s.Dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	// The error is returned with the names that were found.
	var names []string
	for _, e := range entries {
		if _, ok := timeOf(e.Name()); ok && e.Type().IsRegular() {
			names = append(names, e.Name())
		}
	}
	sortByAge(names)
	return names, err
}

// newest returns when the newest file was made. Files that are dated in the future do not count. It returns the zero time
// if the directory cannot be read, so that a snapshot is due at once.
func (s *Schedule) newest() time.Time {
	names, err := s.names()
	if err != nil || len(names) == 0 || names[len(names)-1] >= firstFutureName() {
		return time.Time{}
	}
	t, _ := timeOf(names[len(names)-1])
	return t
}

// checkFreeSpace fails with ErrDiskFull if less than diskReserve is available.
func (s *Schedule) checkFreeSpace() error {
	free := s.Free
	if free == nil {
		free = freeBytes
	}
	available, err := free(s.Dir)
	if err != nil {
		return err
	}
	if available < diskReserve {
		return fmt.Errorf("%w: %d MiB are available, and %d MiB must stay free", ErrDiskFull, available>>20, diskReserve>>20)
	}
	return nil
}

func freeBytes(dir string) (uint64, error) {
	free, _, err := datadir.Space(dir)
	return free, err
}

// spaceCheckingWriter stops writing when the disk fills up, or ctx ends.
type spaceCheckingWriter struct {
	ctx        context.Context
	w          io.Writer
	checkSpace func() error
	untilCheck int64 // bytes until the next call of checkSpace
}

func (s *spaceCheckingWriter) Write(p []byte) (int, error) {
	if err := s.ctx.Err(); err != nil {
		return 0, err
	}
	s.untilCheck -= int64(len(p))
	if s.untilCheck < 0 {
		if err := s.checkSpace(); err != nil {
			return 0, err
		}
		s.untilCheck = spaceCheckBytes
	}
	return s.w.Write(p)
}

func (s *Schedule) recordResult(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastError = ""
	if err != nil {
		s.lastError = err.Error()
	}
}

// Status returns the current state of the schedule.
func (s *Schedule) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := Status{Dir: s.Dir, Newest: s.newest(), Key: s.latest.Key, Error: s.lastError}
	if s.Uploader != nil {
		st.S3 = s.Uploader.report()
	}
	return st
}

// List returns the files, the oldest first.
func (s *Schedule) List() ([]Entry, error) {
	names, err := s.names()
	entries := []Entry{}
	for _, name := range names {
		entries = append(entries, s.entry(name))
	}
	return entries, err
}

// entry describes one file. If the file cannot be read, the entry's Error field says why.
func (s *Schedule) entry(name string) Entry {
	e := Entry{Name: name}
	f, err := os.Open(filepath.Join(s.Dir, name))
	if err != nil {
		e.Error = err.Error()
		return e
	}
	defer f.Close()
	e.Bytes = sizeOf(f) // zero if Stat fails
	file, err := Open(f)
	if err != nil {
		e.Error = err.Error()
		return e
	}
	e.Header = file.Header
	return e
}
