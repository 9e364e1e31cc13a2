package disk

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bbolterrors "go.etcd.io/bbolt/errors"

	"github.com/holt-project/holt/internal/linux/datadir"
)

const (
	// lockWait is how long OpenFiles waits for a process that is about to end.
	lockWait = time.Second
	// snapshotsKept is how many snapshots stay on disk: the newest, and one in case that it cannot be read.
	snapshotsKept = 2
)

var (
	// ErrInUse says that another process holds the folder.
	ErrInUse = errors.New("the data folder is in use by another process")
	// ErrDamaged says that the folder cannot be read.
	ErrDamaged = errors.New("the data folder is damaged")
)

// Storage is the three stores that raft needs.
type Storage struct {
	Log       raft.LogStore
	Stable    raft.StableStore
	Snapshots raft.SnapshotStore
	// Shrink gives the free space of the log back to the disk, if that is worthwhile. A failure loses nothing. One call may
	// run at a time, beside raft. It may be nil.
	Shrink func(context.Context) error
	// Close releases what the stores hold.
	Close func() error
}

// OpenFiles opens the storage in dir, which exists. It fails with ErrInUse or ErrDamaged.
func OpenFiles(dir string, log hclog.Logger) (_ Storage, err error) {
	defer RecoverDamage(&err) // bbolt panics on some damaged files
	file, err := openLogFile(dir, filepath.Join(dir, "raft.db"))
	if err != nil {
		return Storage{}, err
	}
	snapshots, err := openSnapshots(dir, log)
	if err != nil {
		return Storage{}, errors.Join(err, file.close())
	}
	return Storage{Log: file, Stable: file, Snapshots: snapshots, Shrink: file.shrink, Close: file.close}, nil
}

func newBolt(path string) (*raftboltdb.BoltStore, error) {
	return raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: &bbolt.Options{
		Timeout:        lockWait,
		NoFreelistSync: true, // else the file's whole free list is written on every commit
		FreelistType:   bbolt.FreelistMapType,
	}})
}

func openLogFile(dir, path string) (*logFile, error) {
	file := &logFile{path: path, keys: map[string]bool{}}
	fresh, err := isNew(dir, path)
	if err == nil && !fresh {
		err = checkPages(path, file.keys)
	}
	if err == nil {
		file.bolt, err = newBolt(path)
	}
	switch {
	case errors.Is(err, bbolterrors.ErrTimeout):
		return nil, fmt.Errorf("%w: %s", ErrInUse, path)
	case errors.Is(err, bbolterrors.ErrInvalid), errors.Is(err, bbolterrors.ErrChecksum),
		errors.Is(err, bbolterrors.ErrVersionMismatch):
		return nil, fmt.Errorf("%w: %s: %v", ErrDamaged, path, err)
	case err != nil:
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	// An earlier process may have ended in a shrink: before the rename, or before the rename was synced.
	if err := errors.Join(os.RemoveAll(path+copySuffix), datadir.Sync(dir)); err != nil {
		return nil, errors.Join(err, file.close())
	}
	return file, nil
}

// RecoverDamage turns a panic over unreadable data into ErrDamaged. It is deferred.
func RecoverDamage(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("%w: %v", ErrDamaged, p)
	}
}
