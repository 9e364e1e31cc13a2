package identity

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/compat"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/sleep"
)

// joinRetry is the delay between attempts to join while no server answers.
const joinRetry = time.Second

const (
	// nodePrefix begins the user names of agents.
	nodePrefix  = "system:node:"
	identityDir = "tls"
	grantFile   = "cluster.json"
)

// Config has the agent's settings of the same names.
type Config struct {
	Name, DataDir, Token string
	NodeIP               netip.Addr
	Join                 []string
	// UserAgent is sent with each request to a server.
	UserAgent string
	Log       *slog.Logger
}

func (c *Config) data(name string) string { return filepath.Join(c.DataDir, name) }

// Identity is the node's current certificate and its grant.
type Identity struct {
	*pki.Holder
	// Grant is as it was at the start.
	Grant join.Grant
	cfg   Config

	// following is held while keys are fetched and applied. It guards revision.
	following sync.Mutex
	revision  uint64

	mu            sync.Mutex
	stored        join.Grant // as in the data directory; guarded by mu, like useGossipKeys
	useGossipKeys []func([][]byte) error
}

// Open reads the identity from the data directory, or joins the cluster. If it needs a server, it waits until ctx ends.
func Open(ctx context.Context, c Config) (*Identity, error) {
	id, grant, err := c.loadOrJoin(ctx)
	if err != nil {
		return nil, err
	}
	holder, err := pki.NewHolder(id)
	if err != nil {
		return nil, err
	}
	return &Identity{Holder: holder, Grant: grant, cfg: c, stored: grant}, nil
}

// NewClient returns a client with the node's current certificate. It knows the given servers, and then those of Config.Join.
func (i *Identity) NewClient(servers []string) (*client.Client, error) {
	return client.NewFollowing(slices.Concat(servers, i.cfg.Join), i.ClientTLS, i.cfg.UserAgent)
}

// SaveServers replaces the servers in the stored grant, for the next start.
func (i *Identity) SaveServers(urls []string) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	g := i.stored
	g.Servers = urls
	return i.store(g)
}

// store saves the grant. The caller holds mu.
func (i *Identity) store(g join.Grant) error {
	err := i.cfg.saveGrant(g)
	if err == nil {
		i.stored = g
	}
	return err
}

// loadOrJoin loads the saved identity and grant, or joins the cluster if it needs new ones.
func (c *Config) loadOrJoin(ctx context.Context) (pki.Identity, join.Grant, error) {
	id, err := pki.LoadIdentity(c.data(identityDir))
	if errors.Is(err, fs.ErrNotExist) {
		return c.joinAsNew(ctx)
	}
	var g join.Grant
	if err != nil {
		return id, g, fmt.Errorf("load the node's certificate: %w", err)
	}
	mine := join.Member{Role: "agent", Prefix: nodePrefix, Name: c.Name}
	// KnowsCluster below is false if no server can be reached, and the error of Owns is then returned.
	err = mine.Owns(id, c.DataDir, c.Token)
	switch {
	case errors.Is(err, join.ErrOtherCluster) && join.KnowsCluster(ctx, c.Join, id): // the node has missed a rotation of the CA
		return c.joinCluster(ctx, &id)
	case err != nil:
		return id, g, err
	}
	data, err := os.ReadFile(c.data(grantFile))
	if err != nil {
		return id, g, fmt.Errorf("read the saved cluster settings: %w", err)
	}
	if err := json.Unmarshal(data, &g); err != nil {
		return id, g, fmt.Errorf("%s: %w", c.data(grantFile), err)
	}
	id, g, err = c.renewIfInvalid(ctx, id, g)
	if err != nil {
		return id, g, err
	}
	if join.Address(id) != c.NodeIP {
		g.Servers = slices.Concat(c.Join, g.Servers) // the servers may have moved too, so --join is asked first
		id, err = c.moveCertificate(ctx, id, g.Servers)
	}
	return id, g, err
}

// joinAsNew joins from a data directory that has no identity. The directory of a node whose disk is not mounted looks the
// same, and the server's advice would make such a node give up its name, so a rejection first asks to check the disk.
func (c *Config) joinAsNew(ctx context.Context) (pki.Identity, join.Grant, error) {
	id, g, err := c.joinCluster(ctx, nil)
	if errors.Is(err, join.ErrRefused) && !errors.Is(err, compat.ErrTooOld) {
		err = fmt.Errorf("%s has no node identity; if this machine has joined before, first check that its data disk is mounted "+
			"and that --data-dir is correct; otherwise, %w", c.DataDir, err)
	}
	return id, g, err
}

// joinCluster joins with the token. earlier is nil unless the node has joined before. It retries until ctx ends, except
// after a rejection, an identity from another cluster, or a failure to save.
func (c *Config) joinCluster(ctx context.Context, earlier *pki.Identity) (pki.Identity, join.Grant, error) {
	token, err := pki.ParseToken(c.Token)
	if err != nil {
		return pki.Identity{}, join.Grant{}, err
	}
	if token.Role != pki.RoleAgent {
		return pki.Identity{}, join.Grant{}, fmt.Errorf(
			"the token is for the %s role, but this is an agent; create an agent token with: holt token create --role agent", token.Role)
	}
	me := join.Applicant{Token: token, Name: c.Name, Address: c.NodeIP.String()}
	if earlier != nil {
		me.Earlier = &earlier.Pair
	}
	for {
		id, g, err := join.Join(ctx, c.Join, me)
		if err == nil && earlier != nil && id.Trust().ClusterID() != earlier.Trust().ClusterID() {
			return id, g, fmt.Errorf("the data directory %s %w: choose another directory with --data-dir", c.DataDir, join.ErrOtherCluster)
		}
		if err == nil {
			return id, g, c.save(id, g)
		}
		if errors.Is(err, join.ErrRefused) {
			return id, g, err
		}
		if wrongName, ok := errors.AsType[x509.HostnameError](err); ok {
			c.Log.Error("the server's certificate lacks the address in --join; start the server with --node-external-ip, or with --tls-san "+
				"for a DNS name; will retry joining", "address", wrongName.Host)
		} else {
			c.Log.Info("no server answers yet; will retry joining", "error", err)
		}
		if !sleep.For(ctx, joinRetry) {
			return id, g, fmt.Errorf("join the cluster: %w", err)
		}
	}
}

// signer asks any server to sign a request. The server authenticates the node by its current certificate.
func signer(c *client.Client, query url.Values) pki.Signer {
	return func(ctx context.Context, csr []byte) ([]byte, error) { return join.Renew(ctx, c, csr, query) }
}

// save writes the certificate last, because it marks the join as complete.
func (c *Config) save(id pki.Identity, g join.Grant) error {
	if err := os.MkdirAll(c.DataDir, 0o700); err != nil {
		return err
	}
	if err := c.saveGrant(g); err != nil {
		return err
	}
	return c.saveIdentity(id)
}

func (c *Config) saveIdentity(id pki.Identity) error { return id.Save(c.data(identityDir)) }

func (c *Config) saveGrant(g join.Grant) error {
	data, err := json.Marshal(g)
	if err != nil {
		return err
	}
	return datadir.WriteFile(c.data(grantFile), data)
}
