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
	// lockTimeout is how long OpenFiles waits for the file lock, in case its holder is about to exit.
	lockTimeout = time.Second
	// snapshotsKept is how many snapshots stay on disk: the newest, and an older one in case the newest cannot be read.
	snapshotsKept = 2
)

var (
	// ErrInUse means that another process has locked the data directory.
	ErrInUse = errors.New("the data directory is in use by another process")
	// ErrDamaged means that the data directory cannot be read.
	ErrDamaged = errors.New("the data directory is damaged")
)

// Storage is the three stores that raft needs.
type Storage struct {
	Log       raft.LogStore
	Stable    raft.StableStore
	Snapshots raft.SnapshotStore
	// Shrink returns the log's free space to the file system, if there is enough of it. A failure loses no data. It may run
	// concurrently with raft, but only one call at a time. It may be nil.
	Shrink func(context.Context) error
	// Reserve holds space for the log on a full disk. It may be nil.
	Reserve *Reserve
	// Close releases what the stores hold.
	Close func() error
}

// OpenFiles opens the storage in dir, which exists. It fails with ErrInUse, ErrDamaged or an I/O error.
func OpenFiles(dir string, log hclog.Logger) (_ Storage, err error) {
	defer RecoverDamage(&err) // bbolt panics on some damaged files
	MakeRoomToStart(dir)
	file, err := openLogFile(dir, filepath.Join(dir, "raft.db"))
	if err != nil {
		return Storage{}, err
	}
	snapshots, err := openSnapshots(dir, log)
	if err != nil {
		return Storage{}, errors.Join(err, file.close())
	}
	snapshots.reserve = file.reserve
	return Storage{Log: file, Stable: file, Snapshots: snapshots, Shrink: file.shrink, Reserve: file.reserve, Close: file.close}, nil
}

func newBolt(path string) (*raftboltdb.BoltStore, error) {
	return raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: &bbolt.Options{
		Timeout:        lockTimeout,
		NoFreelistSync: true, // otherwise every commit writes the file's whole free list
		FreelistType:   bbolt.FreelistMapType,
	}})
}

// openLogFile opens the log at path, and cleans up after an interrupted shrink. If the cleanup fails, it closes the log
// again.
func openLogFile(dir, path string) (*logFile, error) {
	file := &logFile{path: path, keys: map[string]bool{}}
	file.reserve = newReserve(file)
	err := file.checkAndOpen(dir)
	switch {
	case errors.Is(err, bbolterrors.ErrTimeout):
		return nil, fmt.Errorf("%w: %s", ErrInUse, path)
	case errors.Is(err, bbolterrors.ErrInvalid), errors.Is(err, bbolterrors.ErrChecksum),
		errors.Is(err, bbolterrors.ErrVersionMismatch):
		return nil, fmt.Errorf("%w: %s: %v", ErrDamaged, path, err)
	case err != nil:
		return nil, fmt.Errorf("open %s: %w", path, err)
	}

	// An earlier process may have exited during a shrink, either before the rename or before the rename was synced.
	// The two repairs are independent, so both run even if one fails.
	removeErr := os.RemoveAll(path + copySuffix)
	syncErr := datadir.Sync(dir)
	if err := errors.Join(removeErr, syncErr); err != nil {
		return nil, errors.Join(err, file.close())
	}
	return file, nil
}

// checkAndOpen opens the file, or creates it in an empty directory. It checks an existing file before bbolt uses it.
func (f *logFile) checkAndOpen(dir string) error {
	fresh, err := isNew(dir, f.path)
	if err != nil {
		return err
	}
	if !fresh {
		if err := checkPages(f.path, f.keys); err != nil {
			return err
		}
	}
	f.bolt, err = newBolt(f.path)
	return err
}

// RecoverDamage turns a panic over unreadable data into ErrDamaged. Call it with defer.
func RecoverDamage(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("%w: %v", ErrDamaged, p)
	}
}
