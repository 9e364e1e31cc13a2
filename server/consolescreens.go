package server

import (
	"cmp"
	"context"
	"net"
	"slices"

	"github.com/holt-project/holt/internal/gossip"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/server/console/live"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/diagnosis/detail"
	"github.com/holt-project/holt/server/diagnosis/status"
	"github.com/holt-project/holt/server/diagnosis/summary"
	"github.com/holt-project/holt/server/sites"
)

// newScreens wires the console's live stream and its workload details.
func newScreens(cfg *Config, m *member, site sites.Sites, reporter *status.Reporter, diagnoses diagnosis.Config, users access,
	c *clients) (*live.Hub, *detail.Handler) {
	listeners := listenersOf(site)
	servers := m.servers()
	hub := live.New(live.Config{
		Cluster:            summary.Cluster{Server: cfg.Name, Version: cfg.Version, History: !cfg.NoHistory},
		Store:              m.store,
		Kinds:              m.kinds,
		Authz:              users.authz,
		UnreachableSeconds: cfg.UnreachableSeconds,
		Listeners:          listeners,
		Members:            func() []live.Member { return liveMembers(m) },
		Servers:            func(ctx context.Context) []holtapi.ServerStatus { return reporter.Servers(ctx, servers) },
		Measure:            c.collector.Summaries,
		Sites:              site.FeedSources(),
		Diagnoses:          diagnoses,
		Webhooks:           c.services,
		Log:                cfg.Log,
	})
	return hub, detail.New(detail.Config{Store: m.store, Kinds: m.kinds, Authz: users.authz, Diagnoses: diagnoses, Listeners: listeners})
}

func liveMembers(m *member) (all []live.Member) {
	leader, _, _ := m.raft.Leader()
	for _, s := range m.raft.Members() {
		role := summary.Nonvoter
		if s.Name == leader {
			role = summary.Leader
		} else if s.Voter {
			role = summary.Voter
		}
		host, _, _ := net.SplitHostPort(s.Address) // Raft's addresses have ports
		all = append(all, live.Member{
			Name:       s.Name,
			Address:    host,
			Role:       role,
			Alive:      m.gossip.Alive(gossip.MemberName(pki.RoleServer, s.Name)),
			AgentAlive: m.gossip.Alive(gossip.MemberName(pki.RoleAgent, s.Name)),
		})
	}
	slices.SortFunc(all, func(a, b live.Member) int { return cmp.Compare(a.Name, b.Name) })
	return all
}
