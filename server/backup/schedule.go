package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// retryPause is the pause after a failure, unless the interval is shorter.
	retryPause = time.Minute
	// spare is the disk space that a scheduled backup leaves free, in bytes. The Raft log is often on the same disk, and a
	// server ends if it cannot write its log.
	spare = 256 << 20
	// spareEvery is how many bytes are written between two checks of the free space.
	spareEvery = 4 << 20
)

// ErrDiskFull says that a file was not written because it would have filled the disk.
var ErrDiskFull = errors.New("too little space is left on the disk")

// Schedule writes a file at regular intervals, and removes the oldest beyond a number.
type Schedule struct {
	// Dir is the folder of the files; Run makes it. Files with other names in it are left alone.
	Dir string
	// Interval is the time between two files, and Keep how many there are. Both are positive.
	Interval time.Duration
	Keep     int
	Saver    *Saver
	// Uploader, unless nil, copies the files to an S3 store.
	Uploader *Uploader
	// Free returns how many bytes the file system of a folder has left. Nil asks the kernel.
	Free func(dir string) (uint64, error)
	Log  *slog.Logger

	mu     sync.Mutex
	failed string // why the last attempt failed; empty if it did not; guarded by mu
}

// Entry is one scheduled file.
type Entry struct {
	Name string `json:"name"`
	// Bytes is the size of the file.
	Bytes int64 `json:"bytes"`
	Header
	// Error says that the file cannot be read, and why; Header is empty then.
	Error string `json:"error,omitempty"`
}

// Status tells how the schedule is.
type Status struct {
	Dir string `json:"dir"`
	// Newest is when the newest file was made; zero if there is none.
	Newest time.Time `json:"newest,omitzero"`
	// Error is why the last attempt failed; empty if it did not.
	Error string `json:"error,omitempty"`
	// S3 tells the same of the copies in an S3 store. It is nil without a store.
	S3 *Status `json:"s3,omitempty"`
}

// Run works until ctx ends. A restart of the server does not change when the next file is due.
func (s *Schedule) Run(ctx context.Context) {
	err := os.MkdirAll(s.Dir, 0o700)
	if err == nil {
		err = s.removeHalves()
	}
	if err != nil {
		s.Log.Error("the folder of the scheduled snapshots cannot be used", "error", err)
	}
	if s.Uploader != nil {
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() { s.Uploader.run(ctx, s) })
	}
	wait := min(time.Until(s.newest().Add(s.Interval)), s.Interval) // the clock may have been set back
	for {
		if !sleep.For(ctx, wait) {
			return
		}
		err := s.once(ctx)
		if ctx.Err() != nil {
			return
		}
		wait = s.Interval
		if err != nil {
			s.Log.Error("the scheduled snapshot failed; it is tried again", "error", err)
			wait = min(s.Interval, retryPause)
		}
		s.note(err)
		if s.Uploader != nil {
			s.Uploader.wake()
		}
	}
}

// removeHalves removes the scheduled files that a crash has left half-written.
func (s *Schedule) removeHalves() error {
	entries, err := os.ReadDir(s.Dir)
	for _, e := range entries {
		name, half := strings.CutSuffix(e.Name(), datadir.HalfSuffix)
		if _, scheduled := timeOf(name); half && scheduled {
			err = errors.Join(err, os.Remove(filepath.Join(s.Dir, e.Name())))
		}
	}
	return err
}

// once writes a backup, and then removes the surplus old ones. It removes none if the write failed.
func (s *Schedule) once(ctx context.Context) error {
	saved, err := s.Saver.Begin(ctx, false)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(s.Dir, 0o700); err != nil {
		return err
	}
	name := nameAt(saved.Created)
	err = datadir.Replace(filepath.Join(s.Dir, name), func(w io.Writer) error {
		return saved.Write(&sparing{ctx: ctx, w: w, free: s.free})
	})
	if err != nil {
		return err
	}
	s.Log.Info("a scheduled snapshot was written", "name", name, "revision", saved.Revision)
	return s.prune()
}

func (s *Schedule) prune() error {
	names, err := s.names()
	for _, name := range names[:max(0, len(names)-s.Keep)] {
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
	var names []string
	for _, e := range entries {
		if _, ok := timeOf(e.Name()); ok && e.Type().IsRegular() {
			names = append(names, e.Name())
		}
	}
	sortByAge(names)
	return names, err
}

// newest returns when the newest file was made. Files that are dated in the future do not count.
func (s *Schedule) newest() time.Time {
	names, err := s.names()
	if err != nil || len(names) == 0 || names[len(names)-1] >= firstFutureName() {
		return time.Time{}
	}
	t, _ := timeOf(names[len(names)-1])
	return t
}

func (s *Schedule) free() error {
	free := s.Free
	if free == nil {
		free = freeBytes
	}
	if n, err := free(s.Dir); err != nil {
		return err
	} else if n < spare {
		return fmt.Errorf("%w: %d MiB, and %d must stay free", ErrDiskFull, n>>20, spare>>20)
	}
	return nil
}

func freeBytes(dir string) (uint64, error) {
	free, _, err := datadir.Space(dir)
	return free, err
}

// sparing stops writing when the disk fills up, or ctx ends.
type sparing struct {
	ctx  context.Context
	w    io.Writer
	free func() error
	next int64 // bytes until the next look
}

func (s *sparing) Write(p []byte) (int, error) {
	if err := s.ctx.Err(); err != nil {
		return 0, err
	}
	s.next -= int64(len(p))
	if s.next < 0 {
		if err := s.free(); err != nil {
			return 0, err
		}
		s.next = spareEvery
	}
	return s.w.Write(p)
}

func (s *Schedule) note(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failed = ""
	if err != nil {
		s.failed = err.Error()
	}
}

// Status tells how the schedule is.
func (s *Schedule) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := Status{Dir: s.Dir, Newest: s.newest(), Error: s.failed}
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

func (s *Schedule) entry(name string) Entry {
	e := Entry{Name: name}
	f, err := os.Open(filepath.Join(s.Dir, name))
	if err != nil {
		e.Error = err.Error()
		return e
	}
	defer f.Close()
	e.Bytes = sizeOf(f)
	file, err := Open(f)
	if err != nil {
		e.Error = err.Error()
		return e
	}
	e.Header = file.Header
	return e
}
