package agent

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strconv"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/identity"
	"github.com/holt-project/holt/agent/node"
	"github.com/holt-project/holt/agent/serverlist"
	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/gossip"
	"github.com/holt-project/holt/internal/linux/kernel"
	"github.com/holt-project/holt/internal/pki"
)

// member holds the agent's identity in its cluster, and its client for the API.
type member struct {
	identity *identity.Identity
	ips      dualstack.Addrs // the node's address in each IP family of the cluster
	api      *client.Client
	requests *requestMetrics
	// outside is set for an outside node. storedServers are the servers that the last start or the join has left.
	outside       bool
	storedServers []string
	// unanswered is raised when a request gets no response.
	unanswered signal
}

// joinCluster loads the node's identity, or joins the cluster to get one. It needs a server only if the node has no
// certificate for its address. The caller must close the API client.
func joinCluster(ctx context.Context, cfg *Config) (member, error) {
	id, err := identity.Open(ctx, identity.Config{Name: cfg.Name, DataDir: cfg.DataDir, Token: cfg.Token, NodeIP: cfg.NodeIP,
		Join: cfg.Join, UserAgent: "holt-agent/" + cfg.Version, Log: cfg.Log})
	if err != nil {
		return member{}, err
	}
	if err := cfg.checkExternalIPs(id.Grant.Cluster); err != nil {
		return member{}, err
	}
	ips, err := node.Addresses(cfg.NodeIP, cfg.SecondaryNodeIP, id.Grant.Cluster.ClusterCIDRs())
	if err != nil {
		return member{}, err
	}
	self := member{identity: id, ips: ips, requests: newRequestMetrics(), unanswered: newSignal(), storedServers: id.Grant.Servers}
	self.outside = isOutside(ctx, cfg, id)
	if self.outside { // a grant has the servers' cluster addresses
		self.storedServers = slices.DeleteFunc(slices.Clone(self.storedServers), serverlist.IsPrivate)
	}
	if self.api, err = id.NewClient(serverlist.Order(cfg.Name, cfg.NodeIP, self.storedServers)); err != nil {
		return member{}, err
	}
	self.api.Observe = func(method, host string, code int, took time.Duration) {
		self.requests.observe(method, host, code, took)
		if code == 0 {
			self.unanswered.raise()
		}
	}
	return self, nil
}

// startGossip joins the gossip of the servers that the client knows. Closing t closes the pool, even if startGossip fails.
// An outside node stays alone in its pool, because the other members could not answer it.
func startGossip(t *tasks, cfg *Config, self member) (*gossip.Pool, error) {
	pool, err := listenGossip(cfg, self.identity.GossipKeys(), slices.Concat(self.identity.Grant.Servers, cfg.Join))
	if err != nil {
		return nil, err
	}
	t.afterStop(func() { _ = pool.Close() }) // the sockets go with the process
	if err := self.identity.UseGossipKeys(pool.SetKeys); err != nil {
		return nil, err
	}
	if self.outside {
		return pool, nil
	}
	t.start(func(ctx context.Context) { watchAPI(ctx, self, pool) })
	peers := func() (addresses []string) {
		for _, host := range serverlist.Hosts(self.api.Servers()) {
			addresses = append(addresses, net.JoinHostPort(host, strconv.Itoa(int(cfg.GossipPort))))
		}
		return addresses
	}
	t.start(func(ctx context.Context) { pool.Run(ctx, peers) })
	t.start(func(ctx context.Context) { kernel.FitNeighbours(ctx, pool, cfg.Log) })
	return pool, nil
}

// listenGossip opens the agent's gossip port. If a server runs on the same machine, the agent takes the next port. It does
// so even while that server is down, so that the server finds its own port free when it comes back.
func listenGossip(cfg *Config, keys [][]byte, servers []string) (*gossip.Pool, error) {
	config := gossip.Config{Name: gossip.MemberName(pki.RoleAgent, cfg.Name), Address: cfg.NodeIP.String(),
		Port: cmp.Or(int(cfg.GossipPort), ports.Gossip), Keys: keys}
	if !slices.Contains(serverlist.Hosts(servers), config.Address) {
		pool, err := gossip.Start(config, cfg.Log)
		if err == nil {
			return pool, nil
		}
		cfg.Log.Warn("failed to open the gossip port; trying the next port", "error", err)
	}
	config.Port++
	return gossip.Start(config, cfg.Log)
}

var apiService = types.NamespacedName{Namespace: metav1.NamespaceDefault, Name: "kubernetes"}

// followServers keeps the client's servers up to date.
func followServers(t *tasks, cfg *Config, self member, pool *gossip.Pool, feed *servicefeed.Feed) {
	changed := newSignal()
	t.start(func(ctx context.Context) { feed.Follow(ctx, func([]servicefeed.Entry) { changed.raise() }) })
	t.start(func(ctx context.Context) {
		serverlist.Follow(ctx, serverlist.Config{Node: cfg.Name, NodeIP: cfg.NodeIP, Stored: self.storedServers, Join: cfg.Join,
			Endpoints: func() []*discoveryv1.EndpointSlice { return feed.Get(apiService).Slices }, EndpointsChanged: changed,
			Gossip: pool, Use: self.api.SetServers, Return: self.api.Return, Save: self.identity.SaveServers,
		}, cfg.Log)
	})
}
