package peers

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/agenttunnel"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/sites/feed"
)

// Transport reaches other nodes with this server's current certificate. It drops the connection to a peer that does not
// answer pings, and extends the timeouts for a slow one.
func Transport(config func() *tls.Config) *client.Following {
	return client.Follow(config, func(c *tls.Config) *http.Transport {
		t := client.NewTransport(c, 2*time.Second)
		t.HTTP2.MaxReadFrameSize = 256 << 10 // each frame of a pod's log costs the agent a goroutine and a system call
		return t
	})
}

// PollingTransport is like Transport, but costs nothing between requests. Each request must have a deadline.
func PollingTransport(config func() *tls.Config) *client.Following {
	return client.Follow(config, func(c *tls.Config) *http.Transport { return client.NewPollingTransport(c, 2*time.Second) })
}

// Agents reaches the agents of nodes.
type Agents struct {
	Transport http.RoundTripper
	// Tunnels and TLS reach outside nodes.
	Tunnels *agenttunnel.Hub
	TLS     func() *tls.Config

	tunneled sync.Map // the transport of each outside node, by name
}

// Agent returns the base URL of the node's agent, and the transport for requests to it.
func (a *Agents) Agent(node *corev1.Node) (*url.URL, http.RoundTripper, error) {
	port := node.Status.DaemonEndpoints.KubeletEndpoint.Port
	if port == 0 {
		port = ports.Kubelet
	}
	if nodenet.IsOutside(node) {
		host := net.JoinHostPort(node.Name, strconv.Itoa(int(port))) // only for messages
		return &url.URL{Scheme: "https", Host: host}, a.tunnelTo(node.Name), nil
	}
	for _, addr := range node.Status.Addresses {
		if addr.Type == corev1.NodeInternalIP {
			host := net.JoinHostPort(addr.Address, strconv.Itoa(int(port)))
			return &url.URL{Scheme: "https", Host: host}, a.Transport, nil
		}
	}
	return nil, nil, fmt.Errorf("node %s has no internal address", node.Name)
}

func (a *Agents) tunnelTo(node string) http.RoundTripper {
	transport, ok := a.tunneled.Load(node)
	if !ok {
		transport, _ = a.tunneled.LoadOrStore(node, throughTunnel(a.Tunnels, a.TLS, node))
	}
	return transport.(http.RoundTripper)
}

// AwaitSites returns once the node serves the sites of the revision.
func (a *Agents) AwaitSites(ctx context.Context, node *corev1.Node, revision uint64) error {
	base, transport, err := a.Agent(node)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("%s%s?revision=%d", base, feed.AgentPath, revision), nil)
	if err != nil {
		return err
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	return nil
}
