package recovery

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/encryption/recoverykey"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/linux/memory"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/s3"
	"github.com/holt-project/holt/server/cluster/bootstrap"
	"github.com/holt-project/holt/server/cluster/credentials"
	"github.com/holt-project/holt/server/cluster/keyring"
	"github.com/holt-project/holt/server/cluster/ranges"
	"github.com/holt-project/holt/server/cluster/serverdir"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/clusterkeys"
)

// Target is the server that a restore creates.
type Target struct {
	// Server's Ranges are replaced with those of the backup.
	credentials.Server
	// Validate checks the server's other flags, given the ranges of the backup.
	Validate func(ranges.Ranges) error
	// IgnoredListeners lists addresses of the backup's servers, as IP:PORT, at which some other program accepts connections.
	IgnoredListeners []string
	// BackupTo is the location that RestoreLocation reads. S3 has the settings for a bucket.
	BackupTo string
	S3       s3.Config
	// Export is the user's file. If it has recovery keys, the newest becomes the recovery key of the restored cluster.
	Export recoverykey.Export
}

// Restored describes the cluster that Restore has brought back.
type Restored struct {
	Backup backup.Header
	// Revision is the cluster's new revision.
	Revision uint64
	// OldServers are the addresses at which the agents know servers.
	OldServers []string
}

// Restore writes a backup into the target's data directory, which must be empty. A server that starts from that directory
// is the cluster's only server, with the backup's CA, tokens and address ranges. keys decrypt the backup, and become the
// server's keys.
func Restore(ctx context.Context, target Target, file io.Reader, keys encryption.Ring) (Restored, error) {
	return restoreFile(ctx, target, file, keys, nil)
}

// restoreFile is Restore with an optional step that gets the state as it was saved, and must amend or reject it.
func restoreFile(ctx context.Context, target Target, file io.Reader, keys encryption.Ring, prepare func(*restore, backup.Header) error) (Restored, error) {
	if err := checkEmpty(target.Dir); err != nil { // check first: locking would create a file in an unrelated directory
		return Restored{}, err
	}
	f, err := backup.Open(file)
	if err != nil {
		return Restored{}, err
	}
	target.Ranges, err = RangesOf(f.Header)
	if err != nil {
		return Restored{}, err
	}
	if err := target.Validate(target.Ranges); err != nil {
		return Restored{}, fmt.Errorf("the flags are not valid with the address ranges stored in this backup: %w", err)
	}
	release, err := target.Dir.Lock()
	if err != nil {
		return Restored{}, err
	}
	defer release()
	if err := checkEmpty(target.Dir); err != nil {
		return Restored{}, err
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	wg.Go(func() { memory.New().Run(ctx) }) // manage memory as a server does, so that the same machine is large enough
	r := restore{target: target, kinds: kinds.Builtin()}
	if err := r.load(ctx, f, keys, prepare != nil); err != nil {
		return Restored{}, err
	}
	done := Restored{Backup: f.Header, OldServers: oldServers(r.store.View())}
	if err := r.checkGone(ctx, done.OldServers); err != nil {
		return Restored{}, err
	}
	if prepare != nil {
		if err := prepare(&r, f.Header); err != nil {
			return Restored{}, err
		}
	}
	if err := r.write(keys); err != nil {
		return Restored{}, fmt.Errorf("%w; the directory has no state yet, so you can run the command again", err)
	}
	target.RecordCluster(r.cluster.Trust)
	done.Revision = r.store.View().Revision()
	return done, nil
}

// RangesOf returns the address ranges of a backup's cluster.
func RangesOf(h backup.Header) (ranges.Ranges, error) {
	pods, secondaryPods, _ := strings.Cut(h.ClusterCIDR, ",")
	services, secondaryServices, _ := strings.Cut(h.ServiceCIDR, ",")
	var r ranges.Ranges
	err := errors.Join(
		r.Pods.UnmarshalText([]byte(pods)),
		r.SecondaryPods.UnmarshalText([]byte(secondaryPods)),
		r.Services.UnmarshalText([]byte(services)),
		r.SecondaryServices.UnmarshalText([]byte(secondaryServices)),
	)
	if err != nil {
		return ranges.Ranges{}, fmt.Errorf("%w: %w", backup.ErrDamaged, err)
	}
	return r, nil
}

// checkEmpty fails if the directory holds state or the credentials of a node, unless an unfinished restore wrote them.
func checkEmpty(dir serverdir.Dir) error {
	paths := []string{dir.Raft(), dir.Identity()}
	// Only an unfinished restore leaves this directory. If it cannot be checked, the stricter list applies.
	if _, err := os.Lstat(dir.UnfinishedRaft()); err == nil {
		paths = []string{dir.Raft()}
	}
	for _, path := range paths {
		if _, err := os.Lstat(path); err == nil {
			return fmt.Errorf("%s already contains data, and may hold the last copy of a cluster's state: move it aside, or choose another "+
				"--data-dir; to restore into a running cluster, use holt snapshot restore FILE", dir)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// restore is the state of a backup on its way into a data directory.
type restore struct {
	target   Target
	kinds    *kinds.Registry
	store    *fsm.Store
	cluster  clusterkeys.Cluster
	identity pki.Identity
	// origin is set for a restore from a location.
	origin *restoreOrigin
}

// load reads and verifies the backup, and issues the server's certificate.
func (r *restore) load(ctx context.Context, f *backup.File, keys encryption.Ring, asSaved bool) (err error) {
	r.store = fsm.New(r.kinds.Schema(), 0)
	load := f.Load
	if asSaved {
		load = f.LoadAsSaved
	}
	if err := load(ctx, r.store, keys, api.DefaultVersion.GitVersion, []fsm.Selection{bootstrap.KeyListing}, revisionFloor()); err != nil {
		return err
	}
	if r.cluster, err = clusterkeys.Load(r.store.View()); err != nil {
		return fmt.Errorf("the backup has no usable CA (%w): start a new cluster, and use holt snapshot restore FILE", err)
	}
	pair, err := r.cluster.Authority.Issue(r.target.Subject(), time.Now())
	if err != nil {
		return err
	}
	r.identity = pki.NewIdentity(pair, r.cluster.Trust)
	return nil
}

// revisionFloor returns where the revisions of an outdated state start again. Clients have seen revisions that it lacks, perhaps
// including those of an earlier restore, and the current time in microseconds is higher than all of them.
func revisionFloor() uint64 { return uint64(max(0, time.Now().UnixMicro())) }

// write builds the state in a temporary directory, and renames that into place last. If it fails before the rename, the
// temporary directory stays as the marker of an unfinished restore.
func (r *restore) write(keys encryption.Ring) error {
	target := r.target
	unfinished := target.Dir.UnfinishedRaft()
	if err := emptyDir(unfinished); err != nil {
		return err
	}
	if err := datadir.Sync(string(target.Dir)); err != nil {
		return err
	}
	ring, err := keyring.Found(target.Keyring, keys, time.Now())
	if err != nil {
		return err
	}
	secret, err := target.listKeys(ring, keys)
	if err != nil {
		return err
	}
	if err := r.adapt(secret); err != nil {
		return err
	}
	raftConfig := consensus.Config{
		Name:    target.Name,
		Address: target.Address(),
		Cluster: r.cluster.Trust.ClusterID(),
		DataDir: unfinished,
		Keys:    encryption.NewHolder(ring),
		Log:     target.Log,
	}
	if err := consensus.Seed(raftConfig, r.store.View()); err != nil {
		return err
	}
	if r.origin != nil {
		if err := r.origin.write(unfinished); err != nil {
			return err
		}
	}
	if err := target.Dir.SaveCredentials(r.identity, r.cluster.Gossip, target.Ranges); err != nil {
		return err
	}
	if err := os.Remove(target.Dir.Kubeconfig()); err != nil && !errors.Is(err, fs.ErrNotExist) { // the first start writes it
		return err
	}
	if err := os.Rename(unfinished, target.Dir.Raft()); err != nil {
		return err
	}
	return datadir.Sync(string(target.Dir))
}

// listKeys returns the Secret that lists the server's ring. given are the keys that the user has supplied. The recovery key is
// not taken from the backup, because that one may have been lost or stolen since.
func (t Target) listKeys(ring, given encryption.Ring) (*corev1.Secret, error) {
	listing := keyring.ListingOf(ring)
	if len(t.Export.RecoveryKeys) == 0 {
		return keyring.Secret(listing.Marked(holtapi.KeyMarks{Exported: given.IDs()}))
	}
	recipient, err := t.Export.RecoveryKeys[0].Recipient()
	if err != nil {
		return nil, err
	}
	unsealed := slices.DeleteFunc(given.IDs(), t.Export.Ring.Has)
	return keyring.SecretWith(listing.Marked(holtapi.KeyMarks{Exported: t.Export.Ring.IDs(), Sealed: unsealed}), &recipient)
}

// emptyDir creates the directory, or empties it. It never removes the directory, which has to survive a crash as a marker.
func emptyDir(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	// Remove as much as possible, even if the listing is incomplete or a removal fails, and return all errors together.
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
	}
	return err
}

// adapt lists the server's keys, because the backup may list a key that was replaced since. It also removes the API's
// endpoints, which would send the agents to the old servers.
func (r *restore) adapt(secret *corev1.Secret) error {
	list, err := bootstrap.CreateOp(r.kinds, secret)
	if err != nil {
		return err
	}
	endpoints := bootstrap.EndpointsKey
	forget := fsm.Op{Verb: fsm.Delete, Resource: endpoints.Resource, Namespace: endpoints.Namespace, Name: endpoints.Name}
	command, err := fsm.Command{Ops: []fsm.Op{list, forget}}.Encode()
	if err != nil {
		return err
	}
	// Either op may fail without harm. The endpoints may be missing already, and if the state is full, the leader lists the
	// keys once there is room.
	_, err = r.store.Apply(r.store.View().Index()+1, command)
	return err
}
