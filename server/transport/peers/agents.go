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
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/ports"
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

// Agents reaches the agents of nodes.
type Agents struct{ Transport http.RoundTripper }

// Agent returns the base URL of the node's agent, and the transport for requests to it.
func (a *Agents) Agent(node *corev1.Node) (*url.URL, http.RoundTripper, error) {
	port := node.Status.DaemonEndpoints.KubeletEndpoint.Port
	if port == 0 {
		port = ports.Kubelet
	}
	for _, addr := range node.Status.Addresses {
		if addr.Type == corev1.NodeInternalIP {
			host := net.JoinHostPort(addr.Address, strconv.Itoa(int(port)))
			return &url.URL{Scheme: "https", Host: host}, a.Transport, nil
		}
	}
	return nil, nil, fmt.Errorf("node %s has no internal address", node.Name)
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
