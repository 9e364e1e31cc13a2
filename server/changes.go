package server

import (
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/history/changes"
)

// serveChanges adds the route of the history of changes, and returns the service that records them.
func serveChanges(cfg *Config, m *member, authz auth.Rules, own routes) service {
	history := changes.New(changes.Config{Dir: cfg.path("history/changes"), Off: cfg.NoHistory, ClusterID: m.clusterID,
		Keys: m.keys, Kinds: m.kinds, Store: m.store, Cluster: m.raft, Authz: authz, Log: cfg.Log})
	own.streams[changes.Path] = history.Serve
	return history.Run
}
