package server

import (
	"crypto/tls"
	"net/http"
	"slices"
	"time"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/history/series"
	"github.com/holt-project/holt/server/peers"
)

// newMetricsHistory adds the routes of the history of metrics, and returns its loop.
func newMetricsHistory(cfg *Config, m *member, authz auth.Rules, own routes) service {
	others := func() []string {
		return peers.ServerURLs(slices.DeleteFunc(slices.Clone(m.raft.Members()), func(s consensus.Member) bool { return s.Name == cfg.Name }))
	}
	h := series.New(series.Config{Off: cfg.NoHistory, File: cfg.path("history/metrics"), Keys: m.keys.Ring, View: m.store.View,
		Authz: authz, Agents: &peers.Agents{Transport: client.Follow(m.identity.PeerTLS, withoutIdleConnections)},
		Peers: others, Transport: client.Follow(m.identity.ClientTLS, withoutIdleConnections), Now: time.Now, Log: cfg.Log})
	own.streams[series.Path], own.streams[series.CopyPath] = h.Serve, h.ServeCopy
	return h.Run
}

func withoutIdleConnections(config *tls.Config) *http.Transport {
	t := client.NewTransport(config, 2*time.Second)
	t.DisableKeepAlives = true
	return t
}
