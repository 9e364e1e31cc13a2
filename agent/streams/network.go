package streams

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/holt-project/holt/internal/linux/thread"
)

// dialTimeout bounds a connection to a process on this node.
const dialTimeout = 10 * time.Second

// network is how a pod is reached.
type network struct {
	addr      netip.Addr
	namespace string // path of its network namespace; empty for the node's own
}

func networkOf(source Source, namespace, pod string) (network, error) {
	addr, netns, err := source.PodNetwork(namespace, pod)
	return network{addr, netns}, err
}

// dialLoopback connects to a port of the pod's localhost, IPv4 first.
func (n network) dialLoopback(ctx context.Context, port uint16) (*net.TCPConn, error) {
	var errs error
	for _, host := range []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback()} {
		conn, err := n.dialInside(ctx, netip.AddrPortFrom(host, port))
		if err == nil {
			return conn, nil
		}
		errs = errors.Join(errs, err)
	}
	return nil, fmt.Errorf("failed to connect to localhost:%d inside the pod's network: %w", port, errs)
}

// dialInside connects from inside the pod's network namespace. A socket belongs to the namespace of the thread that creates
// it.
func (n network) dialInside(ctx context.Context, to netip.AddrPort) (*net.TCPConn, error) {
	if n.namespace == "" {
		return dialTCP(ctx, to)
	}
	podNS, err := os.Open(n.namespace)
	if err != nil {
		return nil, err
	}
	defer podNS.Close()
	var conn *net.TCPConn
	err = thread.InNetwork(int(podNS.Fd()), func() (err error) {
		conn, err = dialTCP(ctx, to)
		return err
	})
	return conn, err
}

func dialTCP(ctx context.Context, to netip.AddrPort) (*net.TCPConn, error) {
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", to.String())
	if err != nil {
		return nil, err
	}
	return conn.(*net.TCPConn), nil
}
