package identity

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/sleep"
)

// joinRetry is the pause between attempts to join while no server answers.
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
	// Grant is as it was at the start. SaveServers does not change it.
	Grant join.Grant
	cfg   Config
}

// Open reads the identity from the data folder, or joins the cluster. If it needs a server, it waits until ctx ends.
func Open(ctx context.Context, c Config) (*Identity, error) {
	id, grant, err := c.loadOrJoin(ctx)
	if err != nil {
		return nil, err
	}
	holder, err := pki.NewHolder(id)
	if err != nil {
		return nil, err
	}
	return &Identity{holder, grant, c}, nil
}

// NewClient returns a client with the node's current certificate. It knows the servers of the grant and of Config.Join.
func (i *Identity) NewClient() (*client.Client, error) {
	tls, err := i.ClientTLS()
	if err != nil {
		return nil, err
	}
	return client.New(slices.Concat(i.Grant.Servers, i.cfg.Join), tls, i.cfg.UserAgent)
}

// KeepRenewed renews and saves the certificate before it expires, until ctx ends.
func (i *Identity) KeepRenewed(ctx context.Context, api *client.Client) {
	sign := func(ctx context.Context, csr []byte) ([]byte, error) { return renewed(ctx, api, csr, nil) }
	i.Keep(ctx, sign, func(id pki.Identity) error { return id.Save(i.cfg.data(identityDir)) }, i.cfg.Log)
}

// SaveServers replaces the servers in the stored grant, for the next start.
func (i *Identity) SaveServers(urls []string) error {
	g := i.Grant
	g.Servers = urls
	return i.cfg.saveGrant(g)
}

func (c *Config) loadOrJoin(ctx context.Context) (pki.Identity, join.Grant, error) {
	id, err := pki.LoadIdentity(c.data(identityDir))
	if errors.Is(err, fs.ErrNotExist) {
		return c.joinCluster(ctx)
	}
	var g join.Grant
	if err != nil {
		return id, g, fmt.Errorf("the node's certificate: %w", err)
	}
	mine := join.Member{Role: "agent", Prefix: nodePrefix, Name: c.Name}
	if err := mine.Owns(id, c.DataDir, c.Token); err != nil {
		return id, g, err
	}
	switch ended, err := id.Ended(time.Now()); {
	case err != nil:
		return id, g, fmt.Errorf("the node's certificate: %w", err)
	case ended && c.Token != "":
		return c.joinCluster(ctx)
	case ended:
		return id, g, errors.New("the node's certificate has ended while it was off: start it once with a new token, " +
			"of: holt token create --role agent")
	}
	data, err := os.ReadFile(c.data(grantFile))
	if err != nil {
		return id, g, fmt.Errorf("what the node knows of its cluster: %w", err)
	}
	if err := json.Unmarshal(data, &g); err != nil {
		return id, g, fmt.Errorf("%s: %w", c.data(grantFile), err)
	}
	if join.Address(id) != c.NodeIP {
		g.Servers = slices.Concat(c.Join, g.Servers) // the servers may have moved too, so --join is asked first
		id, err = c.moveCertificate(ctx, id, g.Servers)
	}
	return id, g, err
}

func (c *Config) joinCluster(ctx context.Context) (pki.Identity, join.Grant, error) {
	token, err := pki.ParseToken(c.Token)
	if err != nil {
		return pki.Identity{}, join.Grant{}, err
	}
	if token.Role != pki.RoleAgent {
		return pki.Identity{}, join.Grant{}, fmt.Errorf(
			"the token is for a node of the role %s: an agent needs one of: holt token create --role agent", token.Role)
	}
	for {
		id, g, err := join.Join(ctx, c.Join, token, c.Name, c.NodeIP.String())
		if err == nil {
			return id, g, c.save(id, g)
		}
		if errors.Is(err, join.ErrRefused) {
			return id, g, err
		}
		c.Log.Info("no server answers yet; joining is tried again", "error", err)
		if !sleep.For(ctx, joinRetry) {
			return id, g, fmt.Errorf("joining: %w", err)
		}
	}
}

// renewed asks any server to sign the request. The server authenticates the node by its current certificate.
func renewed(ctx context.Context, c *client.Client, csr []byte, query url.Values) ([]byte, error) {
	var answer join.Renewal
	err := c.Do(ctx, client.Request{Method: http.MethodPost, Path: join.PathRenew, Query: query.Encode(), Body: csr,
		ContentType: "application/x-pem-file"}, &answer)
	return answer.Certificate, err
}

// save writes the certificate last, because it marks the join as complete.
func (c *Config) save(id pki.Identity, g join.Grant) error {
	if err := os.MkdirAll(c.DataDir, 0o700); err != nil {
		return err
	}
	if err := c.saveGrant(g); err != nil {
		return err
	}
	return id.Save(c.data(identityDir))
}

func (c *Config) saveGrant(g join.Grant) error {
	data, err := json.Marshal(g)
	if err != nil {
		return err
	}
	return datadir.WriteFile(c.data(grantFile), data)
}
