package server

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/holt-project/holt/internal/contract/usernames"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/gossip"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/cluster/bootstrap"
	"github.com/holt-project/holt/server/cluster/keyring"
	"github.com/holt-project/holt/server/cluster/membership"
)

// joinRetryDelay is the delay between attempts to join while no server responds.
const joinRetryDelay = time.Second

// credentials are a server's certificate and keys.
type credentials struct {
	pki.Identity
	gossipKeys [][]byte
	// ring has the keys that encrypt the disk.
	ring encryption.Ring
	// initial is set on the first server until its content is known to be in the store.
	initial *bootstrap.Secrets
}

// loadCredentials reads the server's credentials. A server without credentials joins a cluster or creates one. The
// address ranges of an existing cluster replace the ranges in c.
func (c *Config) loadCredentials(ctx context.Context) (credentials, error) {
	id, err := pki.LoadIdentity(c.path(identityDir))
	switch {
	case errors.Is(err, fs.ErrNotExist) && len(c.Join) > 0:
		return c.joinCluster(ctx)
	case errors.Is(err, fs.ErrNotExist):
		if err := checkNoState(c); err != nil {
			return credentials{}, err
		}
		return c.createCluster(time.Now())
	case err != nil:
		return credentials{}, fmt.Errorf("load the server's certificates: %w", err)
	}
	mine := join.Member{Role: "server", Prefix: usernames.ServerPrefix, Name: c.Name}
	if err := mine.Owns(id, c.DataDir, c.Token); err != nil {
		return credentials{}, err
	}
	key, err := os.ReadFile(c.path(gossipKeyFile))
	if err != nil {
		return credentials{}, fmt.Errorf("read the gossip key: %w", err)
	}
	if err := c.readAgreed(); err != nil {
		return credentials{}, err
	}
	ring, err := keyring.Load(c.Keyring)
	if err != nil {
		return credentials{}, err
	}
	initial, err := c.loadInitialCluster(ring)
	if err != nil {
		return credentials{}, err
	}

	gossipKeys := slices.Collect(slices.Chunk(key, gossip.KeySize))
	creds := credentials{Identity: id, gossipKeys: gossipKeys, ring: ring, initial: initial}
	// If the certificate has no address, before is the zero value, which counts as a change.
	if before := join.Address(id); before != c.Bind {
		return moveCertificate(ctx, c, creds, before)
	}
	return renewIfInvalid(ctx, c, creds)
}

// checkNoState fails if Raft has used the data directory, or if that cannot be determined. Creating a new cluster in such a
// directory would overwrite its gossip key and its address ranges.
func checkNoState(c *Config) error {
	entries, err := os.ReadDir(c.path(raftDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("check for existing cluster state: %w", err)
	}
	if len(entries) > 0 {
		return fmt.Errorf("%s contains cluster state, but there is no certificate in %s: put that directory back, "+
			"start with --join and a token if another server is running, or restore a backup into another --data-dir; do not "+
			"delete %[1]s, which may be the only copy", c.DataDir, c.path(identityDir))
	}
	return nil
}

// joinCluster joins the cluster. It retries until a server responds or ctx is canceled. A rejection by the cluster is final,
// and every other error from Join is retried.
func (c *Config) joinCluster(ctx context.Context) (credentials, error) {
	token, err := pki.ParseToken(c.Token)
	if err != nil {
		return credentials{}, err
	}
	if token.Role != pki.RoleServer {
		return credentials{}, fmt.Errorf("the token is for the %s role; create one for a server with: holt token create --role server", token.Role)
	}
	for {
		id, grant, err := join.Join(ctx, c.Join, join.Applicant{Token: token, Name: c.Name, Address: c.Bind.String()})
		if err == nil {
			c.setRanges(grant.Cluster)
			return c.saveGrant(id, grant)
		}
		if errors.Is(err, join.ErrRefused) {
			return credentials{}, err
		}
		c.Log.Info("no server answers yet; will retry joining", "error", err)
		if !sleep.For(ctx, joinRetryDelay) {
			return credentials{}, fmt.Errorf("join the cluster: %w", err)
		}
	}
}

// saveGrant stores the credentials that the cluster has granted.
func (c *Config) saveGrant(id pki.Identity, grant join.Grant) (credentials, error) {
	if grant.KeyRing == nil {
		return credentials{}, errors.New("the cluster did not send a key ring, because its servers run a different version")
	}
	if err := os.MkdirAll(c.DataDir, 0o700); err != nil {
		return credentials{}, err
	}
	ring, err := keyring.Found(c.Keyring, *grant.KeyRing, time.Now())
	if err != nil {
		return credentials{}, err
	}
	if err := c.saveCredentials(id, grant.GossipKeys()); err != nil {
		return credentials{}, err
	}
	return credentials{Identity: id, gossipKeys: grant.GossipKeys(), ring: ring}, nil
}

// createCluster generates and saves the credentials of a new cluster. If it fails, the files that it has written stay, and
// the next start tries again.
func (c *Config) createCluster(now time.Time) (credentials, error) {
	authority, err := pki.NewAuthority(now)
	if err != nil {
		return credentials{}, err
	}
	initial := &bootstrap.Secrets{CACert: authority.CertPEM, CAKey: authority.KeyPEM, GossipKey: gossip.NewKey()}
	fingerprint, err := pki.Fingerprint(authority.CertPEM)
	if err != nil {
		return credentials{}, err
	}
	for _, role := range []string{pki.RoleServer, pki.RoleAgent} {
		t, err := pki.NewToken(role, fingerprint)
		if err != nil {
			return credentials{}, err
		}
		initial.Tokens = append(initial.Tokens, t)
	}
	pair, err := authority.Issue(membership.ServerSubject(c.Name, c.Bind, c.serviceAddress(KubernetesAddress)), now)
	if err != nil {
		return credentials{}, err
	}
	id := pki.Identity{Pair: pair, AuthorityPEM: authority.CertPEM}
	if err := os.MkdirAll(c.DataDir, 0o700); err != nil {
		return credentials{}, err
	}
	ring, err := keyring.Found(c.Keyring, encryption.Ring{}, now)
	if err != nil {
		return credentials{}, err
	}
	if err := c.saveInitialCluster(initial, ring); err != nil {
		return credentials{}, err
	}
	keys := [][]byte{initial.GossipKey}
	// Write the identity last, because loadCredentials takes it as the sign that the directory is complete.
	if err := c.saveCredentials(id, keys); err != nil {
		return credentials{}, err
	}
	return credentials{Identity: id, gossipKeys: keys, ring: ring, initial: initial}, nil
}

// saveGossipKeys writes the keys one after the other. There are two only during a rotation.
func (c *Config) saveGossipKeys(keys [][]byte) error {
	content := slices.Concat(keys...)
	// Skip an unnecessary write, which would fail on a full disk. A file that cannot be read is replaced.
	stored, _ := os.ReadFile(c.path(gossipKeyFile))
	if bytes.Equal(stored, content) {
		return nil
	}
	return datadir.WriteFile(c.path(gossipKeyFile), content)
}

func (c *Config) saveCredentials(id pki.Identity, gossipKeys [][]byte) error {
	if err := os.MkdirAll(c.DataDir, 0o700); err != nil {
		return err
	}
	if err := c.saveGossipKeys(gossipKeys); err != nil {
		return err
	}
	data, err := json.Marshal(c.agreed())
	if err != nil {
		return err
	}
	if err := datadir.WriteFile(c.path(clusterFile), data); err != nil {
		return err
	}
	return id.Save(c.path(identityDir))
}

func (c *Config) readAgreed() error {
	data, err := os.ReadFile(c.path(clusterFile))
	if err != nil {
		return fmt.Errorf("read the cluster's address ranges: %w", err)
	}
	var agreed join.Cluster
	if err := json.Unmarshal(data, &agreed); err != nil {
		return fmt.Errorf("%s: %w", c.path(clusterFile), err)
	}
	c.setRanges(agreed)
	return nil
}

// initialClusterLabel is the associated data of the encrypted file. It is part of the format on disk.
var initialClusterLabel = []byte("holt founding")

func (c *Config) saveInitialCluster(initial *bootstrap.Secrets, ring encryption.Ring) error {
	data, err := json.Marshal(initial)
	if err != nil {
		return err
	}
	sealed, err := ring.Seal(data, initialClusterLabel)
	if err != nil {
		return err
	}
	return datadir.WriteFile(c.path(bootstrapFile), sealed)
}

// loadInitialCluster returns nil if there is no bootstrap file.
func (c *Config) loadInitialCluster(ring encryption.Ring) (*bootstrap.Secrets, error) {
	sealed, err := os.ReadFile(c.path(bootstrapFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	data, err := ring.Open(sealed, initialClusterLabel)
	if err != nil {
		return nil, fmt.Errorf("decrypt %s: %w", c.path(bootstrapFile), err)
	}
	var initial bootstrap.Secrets
	if err := json.Unmarshal(data, &initial); err != nil {
		return nil, fmt.Errorf("decode %s: %w", c.path(bootstrapFile), err)
	}
	return &initial, nil
}
