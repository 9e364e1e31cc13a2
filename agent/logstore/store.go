package logstore

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/utils/keymutex"

	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/internal/contract/workloads/podlogs"
)

// DirName is the store's directory in the agent's data directory.
const DirName = "deleted-logs"

// The bounds of a store.
const (
	MaxBytes = 64 << 20
	MaxFiles = 2048
	MaxAge   = 24 * time.Hour
)

const (
	// block is the unit in which a file takes disk space.
	block = 4 << 10
	// unfinished is the name of the file that is being written.
	unfinished = "unfinished"
)

// Store has the logs of one node.
type Store struct {
	dir   string
	paths nodepaths.Paths
	log   *slog.Logger
	// pods is held, by UID, while a pod's logs are opened or retired. It is taken before mu.
	pods keymutex.KeyMutex

	mu      sync.Mutex // guards the fields below, and all changes of the directory
	entries []entry    // the oldest first
	expiry  *time.Timer
	off     bool
}

// entry is one file.
type entry struct {
	name, namespace string
	size            int64
	removed         time.Time
}

func newEntry(name string, size int64, removed time.Time) entry {
	namespace, _, _ := strings.Cut(name, "_")
	return entry{name, namespace, (size + block - 1) / block * block, removed}
}

func fileName(id podlogs.ID) string { return id.Namespace + "_" + id.UID }

// Open finds the files that an earlier agent has left in dir. paths has the logs of living pods. Files that cannot be
// listed or checked are ignored, because old logs must not keep the agent from starting.
func Open(dir string, paths nodepaths.Paths, log *slog.Logger) *Store {
	s := &Store{dir: dir, paths: paths, log: log, pods: keymutex.NewHashed(64)}
	// remove only logs a failure, as does expire below.
	s.remove(unfinished)
	files, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		log.Warn("failed to list the logs of deleted pods", "error", err)
	}
	for _, f := range files {
		if info, err := f.Info(); err == nil {
			age := max(0, time.Since(info.ModTime())) // the clock may have been set back
			s.entries = append(s.entries, newEntry(f.Name(), info.Size(), time.Now().Add(-age)))
		}
	}
	slices.SortFunc(s.entries, func(a, b entry) int { return a.removed.Compare(b.removed) })
	s.expire()
	return s
}

// Close stops the timer. The files stay.
func (s *Store) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.entries = nil
	s.off = true
	s.schedule()
}

// SetOff turns retention off or on. Turning it off removes all files.
func (s *Store) SetOff(off bool) {
	s.mu.Lock()
	s.off = off
	s.mu.Unlock()
	if off {
		s.Clear()
	}
}

// Clear removes all files.
func (s *Store) Clear() { s.dropWhile(func(entry) bool { return true }) }

func (s *Store) expire() {
	s.dropWhile(func(e entry) bool { return time.Since(e.removed) >= MaxAge })
}

func (s *Store) dropWhile(due func(oldest entry) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.entries) > 0 && due(s.entries[0]) {
		s.drop(0)
	}
	s.schedule()
}

// schedule sets the timer for the oldest file. The caller holds mu.
func (s *Store) schedule() {
	if s.expiry != nil {
		s.expiry.Stop()
	}
	if len(s.entries) > 0 {
		s.expiry = time.AfterFunc(MaxAge-time.Since(s.entries[0].removed), s.expire)
	}
}

// Retire copies the end of a pod's logs, and removes them from the node's log directory. It fails only if the removal fails.
func (s *Store) Retire(pod podlogs.Pod) error {
	unlock := s.lock(pod.ID)
	defer unlock()
	if err := s.keep(pod); err != nil {
		s.log.Warn("failed to keep the logs of a deleted pod", "pod", pod.Namespace+"/"+pod.Name, "error", err)
	}
	return s.liveLogs(pod.ID).Remove()
}

func (s *Store) lock(id podlogs.ID) (unlock func()) {
	s.pods.LockKey(id.UID)
	return func() { _ = s.pods.UnlockKey(id.UID) } // never fails
}

func (s *Store) liveLogs(id podlogs.ID) nodepaths.PodLog {
	return nodepaths.PodLog{Paths: s.paths, Namespace: id.Namespace, Name: id.Name, UID: id.UID}
}

// keep saves a copy of a pod's logs. A pod without logs is not an error, and an earlier copy that cannot be read is
// replaced.
func (s *Store) keep(pod podlogs.Pod) error {
	// Do not overwrite an existing copy, because a killed agent may have removed half of the logs after making it. The
	// creation time is compared because a static pod can come back with the same UID.
	if kept, err := s.describe(fileName(pod.ID)); err == nil && kept.Created.Equal(pod.Created) {
		return nil
	}
	logs, err := openLive(s.liveLogs(pod.ID))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer logs.close()
	if pod.Deleted.IsZero() {
		pod.Deleted = time.Now()
	}
	content, err := encode(pod, logs)
	if err != nil || len(content) == 0 {
		return err
	}
	return s.add(fileName(pod.ID), content)
}

// add makes room for a file, and writes it. If an old file cannot be removed, that is only logged.
func (s *Store) add(name string, content []part) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.off {
		return nil
	}
	defer s.schedule()
	if i := slices.IndexFunc(s.entries, func(e entry) bool { return e.name == name }); i >= 0 {
		s.drop(i)
	}
	added := newEntry(name, size(content), time.Now())
	s.entries = append(s.entries, added)
	for i := victim(s.entries); i >= 0; i = victim(s.entries) {
		s.drop(i)
		if i == len(s.entries) { // the new file is the victim
			return nil
		}
	}
	err := s.write(added, content)
	if err != nil {
		s.drop(len(s.entries) - 1) // take back the entry that was added above
	}
	return err
}

// victim returns the index of the entry to drop while a bound is exceeded, or else -1. It picks the oldest entry of the
// namespace that uses the largest share of that bound.
func victim(entries []entry) int {
	var total, largest int64
	shares := map[string]int64{}
	for _, e := range entries {
		share := e.size
		if len(entries) > MaxFiles {
			share = 1
		}
		shares[e.namespace] += share
		total += e.size
		largest = max(largest, shares[e.namespace])
	}
	if total <= MaxBytes && len(entries) <= MaxFiles {
		return -1
	}
	return slices.IndexFunc(entries, func(e entry) bool { return shares[e.namespace] == largest })
}

// drop removes entry i and its file. The caller holds mu.
func (s *Store) drop(i int) {
	s.remove(s.entries[i].name)
	s.entries = slices.Delete(s.entries, i, i+1)
}

func (s *Store) remove(name string) {
	if err := os.RemoveAll(filepath.Join(s.dir, name)); err != nil {
		s.log.Warn("failed to remove the logs of a deleted pod; they stay until the agent restarts", "error", err)
	}
}
