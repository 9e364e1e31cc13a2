package recovery

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/restic"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/location"
	"github.com/holt-project/holt/server/backup/s3"
)

// errNotEncrypted rejects a file in a location that nothing authenticates.
var errNotEncrypted = errors.New("it is not encrypted, so anyone who can write to the location may have put it there")

// BackupChoice selects backups in a location, for a restore or a drill.
type BackupChoice struct {
	Keys encryption.Ring
	// At rules out later backups, unless it is zero.
	At time.Time
	// Cluster is the start of a cluster's ID. It is needed only if the keys open the backups of several clusters.
	Cluster string
	// SkipUnreadablePoints takes a namespace from the state if its recovery point cannot be read for any reason.
	SkipUnreadablePoints bool
	// Progress may be nil.
	Progress backup.Progress
}

// FoundBackup is a backup of the cluster's state that is intact, and that the keys open.
type FoundBackup struct {
	// Address is the file's path or its s3:// address.
	Address string
	// Skipped explains why each newer backup cannot be used.
	Skipped []string
	// SkippedUnreadable is set if one of those is damaged, or needs another key.
	SkippedUnreadable bool

	cluster location.Location
	name    string
}

// IsLocation reports whether an address is a directory on a disk or in a bucket, and not a file. If it cannot tell, it returns
// false, so that reading the file reports the error.
func IsLocation(ctx context.Context, store s3.Config, address string) bool {
	rest, inBucket := strings.CutPrefix(address, s3.Scheme)
	if !inBucket {
		info, err := os.Stat(address)
		return err == nil && info.IsDir()
	}
	bucket, key, _ := strings.Cut(rest, "/")
	if key == "" || strings.HasSuffix(key, "/") {
		return true
	}
	root, err := location.Open(store, s3.Scheme+bucket)
	if err != nil {
		return false
	}
	_, err = root.Size(ctx, key)
	return errors.Is(err, fs.ErrNotExist)
}

// FindBackup returns the newest usable backup of the cluster's state in the location at address.
func FindBackup(ctx context.Context, store s3.Config, address string, choice BackupChoice) (FoundBackup, error) {
	if choice.Keys.Primary() == "" {
		return FoundBackup{}, errors.New("the backups in a location are encrypted, so pass the file that holt keys export has printed")
	}
	root, err := location.Open(store, address)
	if err != nil {
		return FoundBackup{}, err
	}
	cluster, err := choice.findCluster(ctx, root)
	if err != nil {
		return FoundBackup{}, err
	}
	found := FoundBackup{cluster: cluster.dir}
	for _, stored := range cluster.backups {
		if !choice.At.IsZero() && stored.Created.After(choice.At) {
			continue
		}
		found.name = stored.Name
		found.Address = cluster.dir.Address(stored.Name)
		err := readStored(ctx, cluster.dir, stored.Name, func(file io.Reader, size int64) error {
			report, err := backup.Inspect(choice.Progress.Reader("checking", file, size), choice.Keys)
			if err == nil && report.Key == "" {
				return errNotEncrypted
			}
			return err
		})
		if err == nil {
			return found, nil
		}
		if !isUnusable(err) {
			return FoundBackup{}, fmt.Errorf("%s: %w", found.Address, err)
		}
		found.Skipped = append(found.Skipped, fmt.Sprintf("%s: %v", found.Address, err))
		if errors.Is(err, backup.ErrDamaged) || errors.Is(err, backup.ErrSealed) {
			found.SkippedUnreadable = true
		}
	}
	if len(found.Skipped) == 0 {
		oldest := cluster.backups[len(cluster.backups)-1].Created.In(choice.At.Location())
		return FoundBackup{}, fmt.Errorf("%s has no backup of the cluster's state from %s or before; pass a --restore-at of %s or later",
			cluster.dir, choice.At.Format(time.RFC3339), oldest.Format(time.RFC3339))
	}
	return FoundBackup{}, fmt.Errorf("no backup of the cluster's state can be used; if a key is missing, pass another file from holt keys export:\n  %s",
		strings.Join(found.Skipped, "\n  "))
}

// isUnusable reports whether an error is the fault of one backup, so that an older one is worth trying.
func isUnusable(err error) bool {
	return errors.Is(err, backup.ErrDamaged) || errors.Is(err, backup.ErrNotBackup) || errors.Is(err, backup.ErrSealed) ||
		errors.Is(err, fs.ErrNotExist) || errors.Is(err, errNotEncrypted)
}

// storedCluster is a cluster's directory in a location. It has at least one backup, and the newest comes first.
type storedCluster struct {
	id      string
	dir     location.Location
	backups []backup.StoredBackup
}

// findCluster returns the only cluster that the choice allows.
func (choice BackupChoice) findCluster(ctx context.Context, root location.Location) (storedCluster, error) {
	all, err := listClusters(ctx, root)
	if err != nil {
		return storedCluster{}, err
	}
	if len(all) == 0 {
		return storedCluster{}, fmt.Errorf("there are no backups in %s; pass the location that the cluster had as its --backup-to", root)
	}
	named := slices.DeleteFunc(slices.Clone(all), func(c storedCluster) bool { return !choice.allowsCluster(c.id) })
	if len(named) == 0 {
		return storedCluster{}, fmt.Errorf("--restore-cluster %s: %s has only these clusters:%s", choice.Cluster, root, describeClusters(all))
	}
	if len(named) == 1 {
		return named[0], nil
	}
	var opened []storedCluster
	for _, cluster := range named {
		opens, err := cluster.opensWith(ctx, choice.Keys)
		if err != nil {
			return storedCluster{}, err
		}
		if opens {
			opened = append(opened, cluster)
		}
	}
	switch len(opened) {
	case 0:
		return storedCluster{}, fmt.Errorf("the keys open no backup in %s; pass a file that holt keys export has printed for one of these clusters:%s",
			root, describeClusters(named))
	case 1:
		return opened[0], nil
	}
	return storedCluster{}, fmt.Errorf("the keys open the backups of several clusters in %s; choose one with --restore-cluster ID:%s",
		root, describeClusters(opened))
}

// allowsCluster accepts a cluster's full ID, or the start of it that names its directory.
func (choice BackupChoice) allowsCluster(id string) bool {
	return strings.HasPrefix(id, choice.Cluster) || strings.HasPrefix(choice.Cluster, id)
}

func listClusters(ctx context.Context, root location.Location) ([]storedCluster, error) {
	names, err := root.Directories(ctx)
	if err != nil {
		return nil, err
	}
	var clusters []storedCluster
	for _, name := range names {
		if !location.IsClusterDir(name) { // such as lost+found, which only root can read
			continue
		}
		backups, err := backup.ListStored(ctx, root.Sub(name))
		if err != nil {
			return nil, err
		}
		if len(backups) > 0 {
			clusters = append(clusters, storedCluster{id: name, dir: root.Sub(name), backups: backups})
		}
	}
	return clusters, nil
}

func describeClusters(clusters []storedCluster) string {
	var text strings.Builder
	for _, c := range clusters {
		newest := c.backups[0]
		fmt.Fprintf(&text, "\n  %s, last backed up at %s by %s", c.id, newest.Created.Local().Format(time.RFC3339), newest.Server)
	}
	return text.String()
}

// opensWith reports whether the ring has the key of any of the cluster's backups. It reads only their headers.
func (c storedCluster) opensWith(ctx context.Context, ring encryption.Ring) (bool, error) {
	for _, stored := range c.backups {
		opens := false
		err := readStored(ctx, c.dir, stored.Name, func(file io.Reader, _ int64) error {
			f, err := backup.Open(file)
			opens = err == nil && ring.Has(f.Key)
			return err
		})
		// Another cluster may run a newer version, which is no reason to fail.
		if err != nil && !isUnusable(err) && !errors.Is(err, backup.ErrVersion) {
			return false, fmt.Errorf("%s: %w", c.dir.Address(stored.Name), err)
		}
		if opens {
			return true, nil
		}
	}
	return false, nil
}

// readStored passes a file of the location to use. If the download breaks off, it reports that instead of the error of use,
// because the file would look damaged and a restore would fall back to an older one.
func readStored(ctx context.Context, dir location.Location, name string, use func(file io.Reader, size int64) error) error {
	content, size, err := dir.Get(ctx, name)
	if err != nil {
		return err
	}
	defer content.Close()
	download := &watchedReader{Reader: content}
	err = use(download, size)
	if err != nil && download.failure != nil {
		return fmt.Errorf("the download has failed (%v); run the command again", download.failure)
	}
	return err
}

// watchedReader remembers the failure of a reader.
type watchedReader struct {
	io.Reader
	failure error
}

func (w *watchedReader) Read(p []byte) (int, error) {
	n, err := w.Reader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		w.failure = err
	}
	return n, err
}

// temporaryRestic returns a runner that leaves nothing on the machine once cleanUp is called.
func temporaryRestic() (runner restic.Runner, cleanUp func(), err error) {
	dir, err := os.MkdirTemp("", "holt-restic-")
	if err != nil {
		return restic.Runner{}, nil, err
	}
	// A failed cleanup only leaves a private temporary directory behind.
	return restic.Runner{ProgramDir: dir, TempDir: dir}, func() { _ = os.RemoveAll(dir) }, nil
}
