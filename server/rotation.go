package server

import (
	"context"
	"errors"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/server/api/aggregator"
	"github.com/holt-project/holt/server/auth/tokens"
	"github.com/holt-project/holt/server/cluster/credentials"
	"github.com/holt-project/holt/server/cluster/rotation"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/apiservice"
	"github.com/holt-project/holt/server/controllers/rootca"
	"github.com/holt-project/holt/server/controllers/tokensecret"
	"github.com/holt-project/holt/server/objects/clusterkeys"
	"github.com/holt-project/holt/server/transport/forward"
	"github.com/holt-project/holt/server/transport/peers"
)

// keyControllers publish the CA bundle and the tokens in Secrets. A rotation waits for them, and for rootca.New.
func keyControllers(issuer *tokens.Authority) []controllers.Controller {
	return []controllers.Controller{rootca.NewTrustBundle(), tokensecret.New(issuer),
		apiservice.NewAuthentication(aggregator.AuthorityKey, aggregator.ProxyName)}
}

// newRotation wires the route of holt rotate.
func newRotation(cfg *Config, m *member, agents *peers.Agents, issuer *tokens.Authority) forward.Handler {
	h := &rotation.Handler{Store: m.store, Secrets: m.kinds.ByStore("secrets"), Linearize: m.log().Linearize, Propose: m.raft.Propose,
		Members: m.raft.Members, Servers: m.servers(), Agents: agents, Log: cfg.Log}
	if !cfg.NoControllers {
		h.Controllers = append(keyControllers(issuer), rootca.New())
	}
	handler := forward.Plain(h)
	handler.Admit = h.Admit
	return handler
}

// newFollower wires the service that switches this server to the cluster's current keys.
func newFollower(cfg *Config, m *member, renewal *credentials.Renewal) *rotation.Follower {
	use := func(ctx context.Context, keys join.Keys) error {
		gossipErr := m.gossip.SetKeys(keys.Gossip)
		if gossipErr == nil {
			gossipErr = cfg.dir().SaveGossipKeys(keys.Gossip)
		}
		// The certificate does not depend on the gossip keys, so update it even if they failed.
		identityErr := renewal.Follow(ctx, keys.Trust)
		return errors.Join(gossipErr, identityErr)
	}
	return &rotation.Follower{Store: m.store, Linearize: m.log().Linearize, Use: use, Disconnect: m.identity.Disconnect,
		ClusterID: m.clusterID, Log: cfg.Log}
}

// keysRevision returns the revision at which the last rotation completed, or at which the cluster got its first keys. The
// last step of every rotation writes the cluster's Secret. During a rotation, keysRevision returns 0.
func keysRevision(v fsm.View) uint64 {
	secret, found := v.Get(clusterkeys.Key)
	state, err := rotation.Load(v)
	if !found || err != nil || state.Phase != holtapi.PhaseNone {
		return 0
	}
	return secret.Revision
}
