package streams

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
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
	type result struct {
		conn *net.TCPConn
		err  error
	}
	out := make(chan result, 1)
	go func() { // a separate goroutine, so that its thread is discarded if it cannot switch back
		conn, err := dialInNamespace(ctx, n.namespace, to)
		out <- result{conn, err}
	}()
	r := <-out
	return r.conn, r.err
}

// dialInNamespace switches the calling thread to another network namespace while it dials. If it cannot switch back, the
// thread stays locked, so that it exits with the goroutine.
func dialInNamespace(ctx context.Context, path string, to netip.AddrPort) (*net.TCPConn, error) {
	podNS, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer podNS.Close()
	runtime.LockOSThread()
	originalNS, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		runtime.UnlockOSThread()
		return nil, err
	}
	defer originalNS.Close()
	if err := unix.Setns(int(podNS.Fd()), unix.CLONE_NEWNET); err != nil {
		runtime.UnlockOSThread()
		return nil, fmt.Errorf("enter %s: %w", path, err)
	}
	conn, err := dialTCP(ctx, to)
	if unix.Setns(int(originalNS.Fd()), unix.CLONE_NEWNET) == nil {
		runtime.UnlockOSThread()
	}
	return conn, err
}

func dialTCP(ctx context.Context, to netip.AddrPort) (*net.TCPConn, error) {
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", to.String())
	if err != nil {
		return nil, err
	}
	return conn.(*net.TCPConn), nil
}
