package server

import (
	"crypto/tls"
	"net/http"
	"slices"
	"time"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/monitoring/history/changes"
	"github.com/holt-project/holt/server/monitoring/history/logs"
	"github.com/holt-project/holt/server/monitoring/history/series"
	"github.com/holt-project/holt/server/transport/forward"
	"github.com/holt-project/holt/server/transport/peers"
)

// newHistory adds the history's routes to own, and returns the services that record changes and sample metrics.
func newHistory(cfg *Config, m *member, c *clients, authz auth.Rules, podLogs *logs.Handler, own handlers) (record, sample service) {
	past := newChanges(cfg, m, authz)
	metrics := newSeries(cfg, m, c, authz)
	own[holtapi.PathChanges] = forward.Handler{Serve: past.Serve}
	own[series.Path] = forward.Handler{Serve: metrics.Serve}
	own[series.CopyPath] = forward.Handler{Serve: metrics.ServeCopy}
	own[holtapi.PathLogs] = forward.Handler{Serve: podLogs.Serve}
	return past.Run, metrics.Run
}

func newLogs(cfg *Config, m *member, authz auth.Rules, agents *peers.Agents) *logs.Handler {
	return logs.New(logs.Config{Store: m.store, Linearize: m.state().Linearize, Authz: authz, Agent: agents.Agent, NoHistory: cfg.NoHistory})
}

func newChanges(cfg *Config, m *member, authz auth.Rules) *changes.History {
	servers := func() map[string]bool {
		all := map[string]bool{}
		alive := peers.ServerAlive(m.gossip)
		for _, s := range m.raft.Members() {
			all[s.Name] = s.Name == cfg.Name || alive(s.Name)
		}
		return all
	}
	return changes.New(changes.Config{Dir: cfg.path("history/changes"), Off: cfg.NoHistory, ClusterID: m.clusterID,
		Keys: m.keys, Kinds: m.kinds, Store: m.store, Cluster: m.raft, Servers: servers, Authz: authz, Log: cfg.Log})
}

func newSeries(cfg *Config, m *member, c *clients, authz auth.Rules) *series.History {
	others := func() []string {
		members := slices.Clone(m.raft.Members())
		members = slices.DeleteFunc(members, func(s consensus.Member) bool { return s.Name == cfg.Name })
		return peers.ServerURLs(members)
	}
	off := cfg.NoHistory || cfg.NoControllers // a restore drill must not contact the nodes in its backup
	return series.New(series.Config{
		Off:       off,
		File:      cfg.path("history/metrics"),
		Keys:      m.keys.Ring,
		View:      m.store.View,
		Authz:     authz,
		Collector: c.collector,
		Peers:     others,
		Transport: client.Follow(m.identity.ClientTLS, withoutIdleConnections),
		Now:       time.Now,
		Log:       cfg.Log,
	})
}

func withoutIdleConnections(config *tls.Config) *http.Transport {
	t := client.NewTransport(config, 2*time.Second)
	t.DisableKeepAlives = true
	return t
}
