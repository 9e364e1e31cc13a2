package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"slices"
	"time"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/pki"
)

// joinRetry is the pause between attempts to join while no server answers.
const joinRetry = time.Second

const (
	// nodePrefix begins the user names of agents.
	nodePrefix  = "system:node:"
	identityDir = "tls"
	grantFile   = "cluster.json"
)

// identify returns the node's identity and what it was granted: what it has, or what joining gives.
func (c *Config) identify(ctx context.Context) (pki.Identity, join.Grant, error) {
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
		id, err = moveCertificate(ctx, c, id, g.Servers)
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
			return id, g, c.keep(id, g)
		}
		if errors.Is(err, join.ErrRefused) {
			return id, g, err
		}
		c.Log.Info("no server answers yet; joining is tried again", "error", err)
		select {
		case <-time.After(joinRetry):
		case <-ctx.Done():
			return id, g, fmt.Errorf("joining: %w", err)
		}
	}
}

// renewed gets a certificate for a signing request from any server, which knows the node by the one it has.
func renewed(ctx context.Context, c *client.Client, csr []byte, query url.Values) ([]byte, error) {
	var answer join.Renewal
	err := c.Do(ctx, client.Request{Method: http.MethodPost, Path: join.PathRenew, Query: query.Encode(), Body: csr,
		ContentType: "application/x-pem-file"}, &answer)
	return answer.Certificate, err
}

// keep saves the identity last: with it, joining is complete.
func (c *Config) keep(id pki.Identity, g join.Grant) error {
	if err := os.MkdirAll(c.DataDir, 0o700); err != nil {
		return err
	}
	if err := saveGrant(c, g); err != nil {
		return err
	}
	return id.Save(c.data(identityDir))
}

func saveGrant(c *Config, g join.Grant) error {
	data, err := json.Marshal(g)
	if err != nil {
		return err
	}
	return datadir.WriteFile(c.data(grantFile), data)
}
