package agent

import (
	"context"
	"net"
	"net/url"
	"slices"

	"github.com/holt-project/holt/internal/pki"
)

// followServers keeps the client's servers up to date until ctx ends, and stores them for the next start. endpoints is
// raised when the API's endpoints may have changed. Gossip adds a server that has moved, because that server joins the
// agents of its Nodes.
func followServers(ctx context.Context, a *agent, endpoints signal) {
	stored := a.grant
	// A server on this machine stays stored while it is down, so that startGossip leaves its port free.
	local := slices.DeleteFunc(slices.Clone(stored.Servers), func(url string) bool {
		host, _ := hostOf(url)
		return host != a.NodeIP.String()
	})
	for {
		changed := a.pool.Changed()
		gossiped := serversAt(a.pool.Hosts(pki.RoleServer), stored.Servers)
		a.client.SetServers(a.cluster.servers(slices.Concat(gossiped, a.grant.Servers, a.Join)))
		if live := a.cluster.servers(local); len(a.cluster.servers(nil)) > 0 && !slices.Equal(live, stored.Servers) {
			stored.Servers = live
			if err := saveGrant(&a.Config, stored); err != nil {
				a.Log.Warn("the servers' addresses could not be stored; the next start knows only the former ones", "error", err)
			}
		}
		select {
		case <-endpoints:
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// serversAt returns the URLs of servers at the hosts, with the port of the first known server.
func serversAt(hosts, known []string) []string {
	if len(known) == 0 {
		return nil
	}
	first, err := url.Parse(known[0])
	if err != nil {
		return nil
	}
	var urls []string
	for _, host := range hosts {
		urls = append(urls, "https://"+net.JoinHostPort(host, first.Port()))
	}
	return urls
}
