package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi/keysapi"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/linux/memory"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/cluster/bootstrap"
	"github.com/holt-project/holt/server/cluster/keyring"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/clusterkeys"
)

const (
	// unfinishedRaftDir is the first thing that Restore makes, and its renaming to raftDir is the last step.
	unfinishedRaftDir = raftDir + datadir.HalfSuffix
	// oldServerTimeout bounds the attempt to reach one server of the backup.
	oldServerTimeout = 2 * time.Second
)

// Restored describes the cluster that Restore has brought back.
type Restored struct {
	Backup backup.Header
	// Revision is the cluster's new revision.
	Revision uint64
	// OldServers are the addresses at which the agents know servers.
	OldServers []string
}

// Restore writes a backup into the empty folder c.DataDir. The server of that folder is then the cluster's only server,
// with the backup's CA, tokens and address ranges. keys decrypt the backup, and become the server's keys. Of c it needs
// Name, Bind, Port, DataDir, Keyring and Log.
//
// After a crash the folder has no state, and Restore can be repeated. Run refuses a folder that is half written.
func Restore(ctx context.Context, c Config, file io.Reader, keys encryption.Ring) (Restored, error) {
	fillForRestore(&c)
	if err := checkEmpty(&c); err != nil { // checked before the lock, which would create a file in a foreign folder
		return Restored{}, err
	}
	f, err := backup.Open(file)
	if err != nil {
		return Restored{}, err
	}
	if err := SetRangesOf(&c, f.Header); err != nil {
		return Restored{}, err
	}
	if err := c.validate(); err != nil {
		return Restored{}, fmt.Errorf("the flags do not fit the backup, which sets the ranges: %w", err)
	}
	release, err := datadir.Lock(c.DataDir, "server")
	if err != nil {
		return Restored{}, err
	}
	defer release()
	if err := checkEmpty(&c); err != nil {
		return Restored{}, err
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	wg.Go(func() { memory.New().Run(ctx) }) // as in a server, so that the state fits the same machine
	r := restore{cfg: &c, kinds: kinds.Builtin()}
	if err := r.load(ctx, f, keys); err != nil {
		return Restored{}, err
	}
	done := Restored{Backup: f.Header, OldServers: oldServers(r.store.View())}
	if err := r.checkGone(ctx, done.OldServers); err != nil {
		return Restored{}, err
	}
	if err := r.write(keys); err != nil {
		return Restored{}, fmt.Errorf("%w; the folder has no state, and the command can be repeated", err)
	}
	done.Revision = r.store.View().Revision()
	return done, nil
}

// SetRangesOf sets the address ranges to those of a backup's cluster.
func SetRangesOf(c *Config, h backup.Header) error {
	pods, secondaryPods, _ := strings.Cut(h.ClusterCIDR, ",")
	services, secondaryServices, _ := strings.Cut(h.ServiceCIDR, ",")
	if err := errors.Join(c.ClusterCIDR.UnmarshalText([]byte(pods)), c.SecondaryClusterCIDR.UnmarshalText([]byte(secondaryPods)),
		c.ServiceCIDR.UnmarshalText([]byte(services)), c.SecondaryServiceCIDR.UnmarshalText([]byte(secondaryServices))); err != nil {
		return fmt.Errorf("%w: %w", backup.ErrDamaged, err)
	}
	return nil
}

// fillForRestore sets the fields that validate requires and a restore does not use.
func fillForRestore(c *Config) {
	c.GossipPort = 1
	c.MinVoters = DefaultMinVoters
	c.HeartbeatTimeout = DefaultHeartbeatTimeout
	c.ElectionTimeout = DefaultElectionTimeout
}

// checkEmpty fails if the folder holds state or the credentials of a node, unless an unfinished restore wrote them.
func checkEmpty(c *Config) error {
	names := []string{raftDir, identityDir}
	if checkRestoreFinished(c) != nil {
		names = names[:1]
	}
	for _, name := range names {
		if _, err := os.Lstat(c.path(name)); err == nil {
			return fmt.Errorf("%s is in use, and may hold the last copy of a cluster's state: move it aside, or choose another "+
				"--data-dir; holt snapshot restore restores into a running cluster", c.DataDir)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// checkRestoreFinished keeps a server from beginning an empty cluster where a restore was interrupted.
func checkRestoreFinished(c *Config) error {
	if _, err := os.Lstat(c.path(unfinishedRaftDir)); err == nil {
		return fmt.Errorf("the restore into %s was interrupted: run holt server restore again", c.DataDir)
	}
	return nil
}

// restore is the state of a backup on its way into a data folder.
type restore struct {
	cfg      *Config
	kinds    *kinds.Registry
	store    *fsm.Store
	cluster  clusterkeys.Cluster
	identity pki.Identity
}

// load reads and verifies the backup, and issues the server's certificate.
func (r *restore) load(ctx context.Context, f *backup.File, keys encryption.Ring) (err error) {
	r.store = fsm.New(r.kinds.Schema(), 0)
	// Clients have seen revisions that the backup lacks, perhaps also those of an earlier restore. The clock is above them.
	floor := uint64(max(0, time.Now().UnixMicro()))
	if err := f.Load(ctx, r.store, keys, api.DefaultVersion.GitVersion, []fsm.Selection{bootstrap.KeyListing}, floor); err != nil {
		return err
	}
	if r.cluster, err = clusterkeys.Load(r.store.View()); err != nil {
		return fmt.Errorf("the backup has no usable CA (%w): start a new cluster, and use holt snapshot restore", err)
	}
	pair, err := r.cluster.Authority.Issue(r.cfg.subject(), time.Now())
	r.identity = pki.NewIdentity(pair, r.cluster.Trust)
	return err
}

// oldServers returns the addresses of the servers that were alive when the backup was saved.
func oldServers(v fsm.View) (addresses []string) {
	o, ok := v.Get(bootstrap.EndpointsKey)
	if !ok {
		return nil
	}
	slice := o.Value.(*discoveryv1.EndpointSlice)
	for _, e := range slice.Endpoints {
		if len(e.Addresses) > 0 && len(slice.Ports) > 0 && slice.Ports[0].Port != nil {
			addresses = append(addresses, net.JoinHostPort(e.Addresses[0], strconv.Itoa(int(*slice.Ports[0].Port))))
		}
	}
	return addresses
}

// checkGone fails if a server of the cluster still answers. Agents trust both, and would follow two states.
func (r *restore) checkGone(ctx context.Context, addresses []string) error {
	config, err := r.identity.ClientTLS()
	if err != nil {
		return err
	}
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: oldServerTimeout}, Config: config}
	for _, address := range addresses {
		if conn, err := dialer.DialContext(ctx, "tcp", address); err == nil {
			_ = conn.Close() // nothing was sent
			return fmt.Errorf("a server of this cluster still answers at %s, and may have a newer state: use holt snapshot restore, "+
				"or holt server recover if it has no majority, or stop it", address)
		}
	}
	return ctx.Err()
}

func (r *restore) write(keys encryption.Ring) error {
	c := r.cfg
	unfinished := r.cfg.path(unfinishedRaftDir)
	if err := emptyFolder(unfinished); err != nil {
		return err
	}
	if err := datadir.Sync(c.DataDir); err != nil {
		return err
	}
	ring, err := keyring.Found(c.Keyring, keys, time.Now())
	if err != nil {
		return err
	}
	if err := r.adapt(keyring.ListingOf(ring).Marked(keysapi.Marks{Exported: keys.IDs()})); err != nil {
		return err
	}
	if err := consensus.Seed(consensus.Config{Name: c.Name, Address: c.address(), Cluster: r.cluster.Trust.ClusterID(), DataDir: unfinished,
		Keys: encryption.NewHolder(ring), Log: c.Log}, r.store.View()); err != nil {
		return err
	}
	if err := c.saveCredentials(r.identity, r.cluster.Gossip); err != nil {
		return err
	}
	if err := os.Remove(c.path(kubeconfigFile)); err != nil && !errors.Is(err, fs.ErrNotExist) { // the first start writes it
		return err
	}
	if err := os.Rename(unfinished, c.path(raftDir)); err != nil {
		return err
	}
	return datadir.Sync(c.DataDir)
}

// emptyFolder makes the folder, or empties it. A crash does not remove it.
func emptyFolder(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
	}
	return err
}

// adapt lists the server's keys, because the backup may list a key that was replaced since. It also removes the API's
// endpoints, which would send the agents to the old servers.
func (r *restore) adapt(keys keysapi.Listing) error {
	secret, err := keyring.Secret(keys)
	if err != nil {
		return err
	}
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
	// Both may fail: the endpoints may be missing, and the leader lists the keys once a full state has room.
	_, err = r.store.Apply(r.store.View().Index()+1, command)
	return err
}

// KeptByRestore reports whether a restore into a running cluster keeps that cluster's object with this key.
func KeptByRestore(k fsm.Key) bool {
	return slices.ContainsFunc(bootstrap.ClusterIdentity, func(s fsm.Selection) bool {
		return s.Resource == k.Resource && s.Namespace == k.Namespace &&
			(s.Name == k.Name || s.Prefix && strings.HasPrefix(k.Name, s.Name))
	})
}
