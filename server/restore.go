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
	// unfinishedRaftDir marks a restore in progress. Restore creates it first, and renames it to raftDir as its last step.
	unfinishedRaftDir = raftDir + datadir.HalfSuffix
	// oldServerTimeout bounds the connection to one server of the backup, and then the handshake.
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

// Restore writes a backup into the empty directory c.DataDir. A server that starts from that directory is the cluster's only
// server, with the backup's CA, tokens and address ranges. keys decrypt the backup, and become the server's keys. Restore uses
// only the fields Name, Bind, Port, DataDir, Keyring, ClusterRecord, IgnoredListeners and Log of c.
//
// If Restore crashes, the directory has no state, and Restore can be repeated. Run refuses to start from such a directory.
func Restore(ctx context.Context, c Config, file io.Reader, keys encryption.Ring) (Restored, error) {
	return restoreFile(ctx, c, file, keys, func(*restore, backup.Header) error { return nil })
}

// restoreFile is Restore with a step that may reject or change the loaded state before it is written.
func restoreFile(ctx context.Context, c Config, file io.Reader, keys encryption.Ring, prepare func(*restore, backup.Header) error) (Restored, error) {
	fillForRestore(&c)
	if err := checkEmpty(&c); err != nil { // check first: locking would create a file in an unrelated directory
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
		return Restored{}, fmt.Errorf("the flags are not valid with the address ranges stored in this backup: %w", err)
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
	wg.Go(func() { memory.New().Run(ctx) }) // manage memory as a server does, so that the same machine is large enough
	r := restore{cfg: &c, kinds: kinds.Builtin()}
	if err := r.load(ctx, f, keys); err != nil {
		return Restored{}, err
	}
	done := Restored{Backup: f.Header, OldServers: oldServers(r.store.View())}
	if err := r.checkGone(ctx, done.OldServers); err != nil {
		return Restored{}, err
	}
	if err := prepare(&r, f.Header); err != nil {
		return Restored{}, err
	}
	if err := r.write(keys); err != nil {
		return Restored{}, fmt.Errorf("%w; the directory has no state yet, so you can run the command again", err)
	}
	recordCluster(&c, r.cluster.Trust)
	done.Revision = r.store.View().Revision()
	return done, nil
}

// SetRangesOf sets the address ranges to those of a backup's cluster. After an error, only some of them may be set, so c
// must not be used.
func SetRangesOf(c *Config, h backup.Header) error {
	pods, secondaryPods, _ := strings.Cut(h.ClusterCIDR, ",")
	services, secondaryServices, _ := strings.Cut(h.ServiceCIDR, ",")
	err := errors.Join(
		c.ClusterCIDR.UnmarshalText([]byte(pods)),
		c.SecondaryClusterCIDR.UnmarshalText([]byte(secondaryPods)),
		c.ServiceCIDR.UnmarshalText([]byte(services)),
		c.SecondaryServiceCIDR.UnmarshalText([]byte(secondaryServices)),
	)
	if err != nil {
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

// checkEmpty fails if the directory holds state or the credentials of a node, unless an unfinished restore wrote them.
func checkEmpty(c *Config) error {
	names := []string{raftDir, identityDir}
	// Only an unfinished restore leaves this directory. If it cannot be checked, the stricter list applies.
	if _, err := os.Lstat(c.path(unfinishedRaftDir)); err == nil {
		names = []string{raftDir}
	}
	for _, name := range names {
		if _, err := os.Lstat(c.path(name)); err == nil {
			return fmt.Errorf("%s already contains data, and may hold the last copy of a cluster's state: move it aside, or choose another "+
				"--data-dir; to restore into a running cluster, use holt snapshot restore FILE", c.DataDir)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// checkRestoreFinished keeps a server from creating an empty cluster where a restore was interrupted.
func checkRestoreFinished(c *Config) error {
	_, err := os.Lstat(c.path(unfinishedRaftDir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("check for an interrupted restore: %w", err)
	}
	return fmt.Errorf("the restore into %s was interrupted: run holt server restore again, or repeat the command that had --restore", c.DataDir)
}

// restore is the state of a backup on its way into a data directory.
type restore struct {
	cfg      *Config
	kinds    *kinds.Registry
	store    *fsm.Store
	cluster  clusterkeys.Cluster
	identity pki.Identity
	// origin is set for a restore from a location.
	origin *restoreOrigin
}

// load reads and verifies the backup, and issues the server's certificate.
func (r *restore) load(ctx context.Context, f *backup.File, keys encryption.Ring) (err error) {
	r.store = fsm.New(r.kinds.Schema(), 0)
	if err := f.Load(ctx, r.store, keys, api.DefaultVersion.GitVersion, []fsm.Selection{bootstrap.KeyListing}, revisionFloor()); err != nil {
		return err
	}
	if r.cluster, err = clusterkeys.Load(r.store.View()); err != nil {
		return fmt.Errorf("the backup has no usable CA (%w): start a new cluster, and use holt snapshot restore FILE", err)
	}
	pair, err := r.cluster.Authority.Issue(r.cfg.subject(), time.Now())
	if err != nil {
		return err
	}
	r.identity = pki.NewIdentity(pair, r.cluster.Trust)
	return nil
}

// revisionFloor returns where the revisions of an outdated state start again. Clients have seen revisions that it lacks, perhaps
// including those of an earlier restore, and the current time in microseconds is higher than all of them.
func revisionFloor() uint64 { return uint64(max(0, time.Now().UnixMicro())) }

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

// checkGone fails if one of the old servers is still running, or may be. Agents would trust both it and the restored server,
// and so follow two different states.
func (r *restore) checkGone(ctx context.Context, addresses []string) error {
	config, err := r.identity.ClientTLS()
	if err != nil {
		return err
	}
	for _, address := range addresses {
		listens, handshakeErr := probeOldServer(ctx, address, config)
		switch {
		case ctx.Err() != nil: // a failed connection proves nothing
			return ctx.Err()
		case !listens:
		case handshakeErr == nil || isServerOf(r.cluster.Trust, handshakeErr):
			return fmt.Errorf("a server of this cluster is still running at %s and may have newer state: use holt snapshot restore FILE, "+
				"use holt server recover if the cluster has lost its majority, or stop that server", address)
		case !slices.Contains(r.cfg.IgnoredListeners, address):
			return fmt.Errorf("a program that cannot be identified (%w) is listening at %s, where this cluster had a server: if it is "+
				"holt server, stop it, because it may have newer state; otherwise repeat the command with --ignore-listener %[2]s",
				handshakeErr, address)
		}
	}
	return nil
}

// probeOldServer reports whether something accepts connections at the address, and if so, how the TLS handshake ends. A
// machine that cannot be reached looks the same as one that is gone.
func probeOldServer(ctx context.Context, address string, config *tls.Config) (listens bool, handshakeErr error) {
	dialer := net.Dialer{Timeout: oldServerTimeout}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return false, nil
	}
	defer conn.Close()
	config = config.Clone()
	config.ServerName, _, _ = net.SplitHostPort(address) // the address is valid, because it was dialed
	ctx, cancel := context.WithTimeout(ctx, oldServerTimeout)
	defer cancel()
	return true, tls.Client(conn, config).HandshakeContext(ctx)
}

// isServerOf reports whether a handshake has failed on the certificate of one of the cluster's servers, such as an expired
// one. After a rotation of the CA, a server also sends cross certificates, which the earlier CAs have signed.
func isServerOf(trust pki.Trust, handshakeErr error) bool {
	var rejected *tls.CertificateVerificationError
	if !errors.As(handshakeErr, &rejected) {
		return false
	}
	chain := rejected.UnverifiedCertificates
	hasServerRole := pki.OnlyServers(tls.ConnectionState{PeerCertificates: chain}) == nil
	return hasServerRole && slices.ContainsFunc(chain, trust.EverTrusted)
}

// write builds the state in a temporary directory, and renames that into place last. If it fails before the rename, the
// temporary directory stays as the marker of an unfinished restore.
func (r *restore) write(keys encryption.Ring) error {
	c := r.cfg
	unfinished := r.cfg.path(unfinishedRaftDir)
	if err := emptyDir(unfinished); err != nil {
		return err
	}
	if err := datadir.Sync(c.DataDir); err != nil {
		return err
	}
	ring, err := keyring.Found(c.Keyring, keys, time.Now())
	if err != nil {
		return err
	}
	listing := keyring.ListingOf(ring).Marked(keysapi.Marks{Exported: keys.IDs()})
	if err := r.adapt(listing); err != nil {
		return err
	}
	raftConfig := consensus.Config{
		Name:    c.Name,
		Address: c.address(),
		Cluster: r.cluster.Trust.ClusterID(),
		DataDir: unfinished,
		Keys:    encryption.NewHolder(ring),
		Log:     c.Log,
	}
	if err := consensus.Seed(raftConfig, r.store.View()); err != nil {
		return err
	}
	if r.origin != nil {
		if err := r.origin.write(unfinished); err != nil {
			return err
		}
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
	// Either op may fail without harm. The endpoints may be missing already, and if the state is full, the leader lists the
	// keys once there is room.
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
