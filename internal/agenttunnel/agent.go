package agenttunnel

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/yamux"

	"github.com/holt-project/holt/internal/sleep"
)

const (
	dialTimeout = 5 * time.Second
	// retryDelay is the delay between two attempts to open a tunnel, and between two looks at the list of servers.
	retryDelay = time.Second
	// maxAddress is longer than any IP address, in bytes.
	maxAddress = 64
)

// dial connects to the server at a base URL.
func dial(ctx context.Context, config *tls.Config, server, protocol string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	config = config.Clone()
	config.NextProtos = []string{protocol}
	conn, err := (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", strings.TrimPrefix(server, "https://"))
	if err != nil {
		return nil, err
	}
	if conn.(*tls.Conn).ConnectionState().NegotiatedProtocol != protocol {
		_ = conn.Close() // nothing was sent
		return nil, fmt.Errorf("%s does not support %s", server, protocol)
	}
	return conn, nil
}

// AskAddress returns the source address of a connection to a server, as the server sees it.
func AskAddress(ctx context.Context, config *tls.Config, server string) (netip.Addr, error) {
	conn, err := dial(ctx, config, server, AddressProtocol)
	if err != nil {
		return netip.Addr{}, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	text, err := io.ReadAll(io.LimitReader(watch(conn), maxAddress))
	if err != nil {
		return netip.Addr{}, fmt.Errorf("read the address from %s: %w", server, err)
	}
	return netip.ParseAddr(string(text))
}

// Keeper keeps a tunnel open to each server. All fields are required.
type Keeper struct {
	// Servers returns base URLs.
	Servers func() []string
	// TLS must accept only servers.
	TLS func() *tls.Config
	// Serve serves the streams of one tunnel. It must return when Accept fails.
	Serve func(net.Listener)
	Log   *slog.Logger
}

// Run follows the list of servers until ctx is canceled.
func (k Keeper) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	running := map[string]context.CancelFunc{}
	for delay := time.Duration(0); sleep.For(ctx, delay); delay = retryDelay {
		servers := k.Servers()
		for _, server := range servers {
			if running[server] == nil {
				tunnelCtx, cancel := context.WithCancel(ctx)
				running[server] = cancel
				wg.Go(func() { k.keep(tunnelCtx, server) })
			}
		}
		for server, cancel := range running {
			if !slices.Contains(servers, server) {
				cancel()
				delete(running, server)
			}
		}
	}
}

func (k Keeper) keep(ctx context.Context, server string) {
	wasFailing := false
	for delay := time.Duration(0); sleep.For(ctx, delay); delay = retryDelay {
		err := k.serveOnce(ctx, server)
		if err != nil && !wasFailing && ctx.Err() == nil {
			k.Log.Warn("cannot open a tunnel to a server, which therefore cannot reach this node; will retry", "server", server, "error", err)
		}
		wasFailing = err != nil
	}
}

// serveOnce returns nil when a tunnel that was open has closed.
func (k Keeper) serveOnce(ctx context.Context, server string) error {
	conn, err := dial(ctx, k.TLS(), server, Protocol)
	if err != nil {
		return err
	}
	defer conn.Close()
	session, err := yamux.Server(watch(conn), sessionConfig())
	if err != nil {
		return err
	}
	defer session.Close()
	defer context.AfterFunc(ctx, func() { session.Close() })()
	k.Serve(streams{session})
	return nil
}
