package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	agentvolume "github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/agent/volume/shadow"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/linux/dirtree"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	sizeFile = "size"
	// checkInterval is how often the free space is checked while the node has shadow copies.
	checkInterval = 2 * time.Second
	// maxIdle is how long a shadow copy stays after its last backup, because backups may have been turned off.
	maxIdle = 8 * 24 * time.Hour
	// marginPercent is the share of the disk that a shadow copy leaves free for the pods, on top of the eviction headroom.
	// On a large disk, maxMargin bytes are enough until the next check.
	marginPercent = 2
	maxMargin     = 1 << 30
)

var errNoRoom = errors.New("the disk has no room for a shadow copy")

// shadows manages the directories of the shadow copies.
type shadows struct {
	Config
	// wake tells run that there is something to look after.
	wake chan struct{}

	mu sync.Mutex
	// users has the directories that are in use or being removed.
	users map[string]*user // guarded by mu
}

type user struct {
	// cancel stops a job. It is nil for a removal or a measurement.
	cancel context.CancelCauseFunc
	done   chan struct{}
}

func newShadows(c Config) *shadows {
	return &shadows{Config: c, wake: make(chan struct{}, 1), users: map[string]*user{}}
}

func (s *shadows) dirOf(volume string) string    { return filepath.Join(s.Dir, volume) }
func (s *shadows) cacheDir(volume string) string { return filepath.Join(s.dirOf(volume), "cache") }

// use reserves the sources' directories for a job. The returned context is canceled if the disk runs out of room.
func (s *shadows) use(ctx context.Context, sources []volumebackup.Source) (_ context.Context, release func(), err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	var names []string
	for _, source := range sources {
		names = append(names, source.Volume.Name)
	}
	own := &user{cancel: cancel, done: make(chan struct{})}
	// The other user is a removal, a measurement, or a canceled job that has not returned yet.
	for other := s.reserve(own, names); other != nil; other = s.reserve(own, names) {
		select {
		case <-other.done:
		case <-ctx.Done():
			return nil, nil, context.Cause(ctx)
		}
	}
	release = func() {
		cancel(nil)
		s.unreserve(own, names)
	}
	for _, name := range names {
		if err := s.prepare(name); err != nil {
			release()
			return nil, nil, fmt.Errorf("node %s cannot prepare the backup: %w", s.Node, err)
		}
	}
	select {
	case s.wake <- struct{}{}:
	default:
	}
	return ctx, release, nil
}

// prepare creates a volume's directory. It removes the size, which would be outdated if the job failed or the agent were killed.
func (s *shadows) prepare(volume string) error {
	if err := os.MkdirAll(s.dirOf(volume), 0o700); err != nil {
		return err
	}
	if err := os.Remove(filepath.Join(s.dirOf(volume), sizeFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// reserve takes all the names, or returns the user that has one of them.
func (s *shadows) reserve(own *user, names []string) *user {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range names {
		if other := s.users[name]; other != nil {
			return other
		}
	}
	for _, name := range names {
		s.users[name] = own
	}
	return nil
}

func (s *shadows) unreserve(own *user, names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range names {
		delete(s.users, name)
	}
	close(own.done)
}

// copyOf returns a volume's shadow copy. The caller must have reserved it.
func (s *shadows) copyOf(volume string) *shadow.Copy {
	return &shadow.Copy{Dir: s.dirOf(volume), Room: s.makeRoom}
}

func (s *shadows) hasCopy(volume string) bool {
	_, err := os.Lstat(s.copyOf(volume).Path())
	return err == nil
}

// room returns the bytes that the disk has left before the eviction headroom, and the margin for the pods.
func (s *shadows) room() (room, margin int64, err error) {
	room, percent, err := datadir.Room(s.Dir, s.Headroom)
	return room, min(marginPercent*percent, maxMargin), err
}

// makeRoom removes idle shadow copies until the disk has room for more bytes. It leaves the trash alone, which is users' data.
func (s *shadows) makeRoom(bytes int64) error {
	for {
		room, margin, err := s.room()
		if err != nil || room-margin >= bytes {
			return err
		}
		if !slices.ContainsFunc(s.list(), s.removeIfIdle) {
			return errNoRoom
		}
	}
}

func (s *shadows) noRoomError() error {
	// The figures are only for the message.
	room, margin, _ := s.room()
	free, _, _ := datadir.Space(s.Dir)
	reserved := int64(free) - (room - margin)
	return failf(volumebackup.CauseCostly, "node %s has no room for the copy of the volume that a backup needs, because only %d MiB can be used "+
		"(%d MiB are free, and %d MiB must stay free to keep clear of the eviction threshold); free up space in %s, lower the agent's --eviction-hard, "+
		"or annotate the pod with %s to save a dump, which needs no space",
		s.Node, max(room-margin, 0)>>20, free>>20, reserved>>20, filepath.Dir(s.Dir), volumebackup.CommandAnnotation)
}

// noteResult records what a finished shadow copy costs. A reflink shares nearly all of its blocks with the volume.
func (s *shadows) noteResult(volume string, result shadow.Result) {
	size := result.Bytes
	if result.Cloned {
		size = 0
	}
	s.noteSize(volume, size)
}

func (s *shadows) noteSize(volume string, size int64) {
	_ = datadir.Put(filepath.Join(s.dirOf(volume), sizeFile), strconv.AppendInt(nil, size, 10)) // if this fails, measure tries again
}

// measure records the sizes of the idle copies that no job has finished, which would otherwise count as empty.
func (s *shadows) measure(ctx context.Context) {
	for _, one := range s.list() {
		if one.hasSize {
			continue
		}
		s.ifIdle(one.volume, func() {
			size := agentvolume.DiskUsage(ctx, s.copyOf(one.volume).Path())
			if ctx.Err() == nil {
				s.noteSize(one.volume, size)
			}
		})
	}
}

// stored describes one directory.
type stored struct {
	volume   string
	size     int64
	hasSize  bool
	lastUsed time.Time
}

// list returns the directories, the largest first. One that cannot be examined counts as empty and as long unused.
func (s *shadows) list() (all []stored) {
	entries, err := os.ReadDir(s.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.Log.Warn("cannot list the shadow copies of volumes", "error", err)
	}
	for _, entry := range entries {
		one := stored{volume: entry.Name()}
		text, _ := os.ReadFile(filepath.Join(s.dirOf(one.volume), sizeFile))
		if size, err := strconv.ParseInt(string(text), 10, 64); err == nil {
			one.size = size
			one.hasSize = true
		}
		// Replacing the size file has updated the directory's time.
		if info, err := entry.Info(); err == nil {
			one.lastUsed = info.ModTime()
		}
		all = append(all, one)
	}
	slices.SortFunc(all, func(a, b stored) int { return cmp.Compare(b.size, a.size) })
	return all
}

// removeIfIdle reports whether it has removed the directory.
func (s *shadows) removeIfIdle(one stored) (removed bool) {
	s.ifIdle(one.volume, func() { removed = s.discard(one.volume) })
	return removed
}

// ifIdle calls f with a directory reserved, unless that is in use.
func (s *shadows) ifIdle(volume string, f func()) {
	own := &user{done: make(chan struct{})}
	names := []string{volume}
	if s.reserve(own, names) == nil {
		defer s.unreserve(own, names)
		f()
	}
}

// discard removes a directory that the caller has reserved, and reports whether that has worked.
func (s *shadows) discard(volume string) bool {
	err := s.copyOf(volume).Remove()
	if err == nil {
		err = dirtree.RemoveAll(s.dirOf(volume))
	}
	if err != nil {
		s.Log.Warn("cannot remove the shadow copy of a volume", "volume", volume, "error", err)
	}
	return err == nil
}

// run does nothing while the node has no shadow copies.
func (s *shadows) run(ctx context.Context) {
	for {
		s.measure(ctx)
		all := s.list()
		if len(all) > 0 {
			s.trim(all)
			if !sleep.For(ctx, checkInterval) {
				return
			}
			continue
		}
		select {
		case <-s.wake:
		case <-ctx.Done():
			return
		}
	}
}

// trim removes the idle copies that are not worth keeping, and stops the jobs if the disk is still short of room. Copies are
// kept only while they take less than the room that is left, so they never cost a new volume more than half of the free space.
func (s *shadows) trim(all []stored) {
	var total int64
	for _, one := range all {
		total += one.size
	}
	for _, one := range all {
		room, margin, err := s.room()
		isShort := err == nil && room-margin < total
		isObsolete := !s.HasVolume(one.volume) || time.Since(one.lastUsed) > maxIdle
		if (isShort || isObsolete) && s.removeIfIdle(one) {
			total -= one.size
		}
	}
	if room, _, err := s.room(); err != nil || room >= 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, u := range s.users {
		// A job that only saves a dump has no copy, so stopping it would free nothing.
		if s.hasCopy(name) && u.cancel != nil {
			u.cancel(errNoRoom)
		}
	}
}
