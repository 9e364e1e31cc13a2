package disk

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/internal/linux/datadir"
)

// snapshots adds a checksum over each snapshot's metadata. The library's store has one only over the state. A wrong index
// in the metadata would skip entries, and a wrong member would let the wrong servers form a majority.
type snapshots struct {
	raft.SnapshotStore
	dir     string
	reserve *Reserve // may be nil
	// reaping is held while a finished snapshot removes older ones, and while the files of a snapshot are checksummed.
	reaping sync.Mutex
}

func openSnapshots(dir string, log hclog.Logger) (*snapshots, error) {
	store, err := raft.NewFileSnapshotStoreWithLogger(dir, snapshotsKept, log)
	if err != nil {
		return nil, err
	}
	s := &snapshots{SnapshotStore: store, dir: filepath.Join(dir, "snapshots")} // the library's name for it
	return s, s.removeUnfinished()
}

// removeUnfinished removes the snapshots that an earlier process was writing when it exited. The library keeps them.
func (s *snapshots) removeUnfinished() error {
	// If ReadDir or a removal fails, the remaining entries are still handled, and all errors are returned together.
	entries, err := os.ReadDir(s.dir)
	for _, e := range entries {
		if filepath.Ext(e.Name()) == ".tmp" {
			err = errors.Join(err, os.RemoveAll(filepath.Join(s.dir, e.Name())))
		}
	}
	return err
}

func (s *snapshots) metaPath(id string) string { return filepath.Join(s.dir, id, "meta.json") }
func (s *snapshots) sumPath(id string) string  { return filepath.Join(s.dir, id, "meta.sum") }

// errNoRoomForSnapshot keeps a snapshot from taking the space that the reserve releases for the log.
var errNoRoomForSnapshot = errors.New("the disk is full, so no snapshot is written until it has free space")

// Create implements raft.SnapshotStore.
func (s *snapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	if s.reserve != nil && s.reserve.isFull() {
		return nil, errNoRoomForSnapshot
	}
	sink, err := s.SnapshotStore.Create(version, index, term, configuration, configurationIndex, trans)
	if err != nil {
		return nil, err
	}
	return &summedSink{sink, s}, nil
}

// summedSink writes the checksum once the snapshot is on the disk.
type summedSink struct {
	raft.SnapshotSink
	store *snapshots
}

// Close finishes the snapshot, and then writes the checksum of its metadata. If only the second step fails, the snapshot
// stays and is usable without a checksum.
func (s *summedSink) Close() error {
	s.store.reaping.Lock()
	defer s.store.reaping.Unlock()
	if err := s.SnapshotSink.Close(); err != nil {
		return err
	}
	meta, err := os.ReadFile(s.store.metaPath(s.ID()))
	if errors.Is(err, fs.ErrNotExist) { // newer snapshots were finished meanwhile, so the library has removed this one
		return nil
	}
	if err != nil {
		return err
	}
	return datadir.WriteFile(s.store.sumPath(s.ID()), []byte(hex.EncodeToString(checksum(meta))+"\n"))
}

// List implements raft.SnapshotStore. If any snapshot's metadata does not match its checksum, the whole call fails with
// ErrDamaged.
func (s *snapshots) List() ([]*raft.SnapshotMeta, error) {
	s.reaping.Lock()
	defer s.reaping.Unlock()
	list, err := s.SnapshotStore.List()
	if err != nil {
		return nil, err
	}
	for _, meta := range list {
		if err := s.check(meta.ID); err != nil {
			return nil, err
		}
	}
	return list, nil
}

// check verifies the checksum of a snapshot's metadata. A snapshot without a checksum passes, because its writer was
// interrupted just before writing the checksum, when everything else had been synced.
func (s *snapshots) check(id string) error {
	sum, err := os.ReadFile(s.sumPath(id))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	meta, err := os.ReadFile(s.metaPath(id))
	if err != nil {
		return fmt.Errorf("%w: %v", ErrDamaged, err)
	}
	if string(sum) != hex.EncodeToString(checksum(meta))+"\n" {
		return fmt.Errorf("%w: %s does not match its checksum", ErrDamaged, s.metaPath(id))
	}
	return nil
}
