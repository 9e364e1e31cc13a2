package proxy

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
)

// UpdateLocal sets the TCP addresses that the agent serves itself. They come before load balancers' addresses.
// accept owns each connection and must not block. The connection's LocalAddr is the address that the client dialed.
func (p *Proxy) UpdateLocal(addrs []netip.AddrPort, accept func(net.Conn)) {
	p.updating.Lock()
	defer p.updating.Unlock()
	var routes []*route
	for _, addr := range addrs {
		if ip, ok := p.cfg.parseAddr(addr.Addr().String()); ok && !p.topology.servers[ip] {
			routes = append(routes, &route{to: destination{tcp, addr}, kind: localRoute, stats: &stats{}, serve: accept})
		}
	}
	p.report(p.table.replace(p.local, routes))
	p.local = routes
}

// handlers bounds the goroutines of one kind.
type handlers struct {
	ctx   context.Context
	tasks *sync.WaitGroup
	slots chan struct{}
}

// start runs f in a goroutine. It returns false, without running f, if the limit has been reached.
func (h *handlers) start(f func(context.Context)) bool {
	select {
	case h.slots <- struct{}{}:
	default:
		return false
	}
	h.tasks.Go(func() {
		defer func() { <-h.slots }()
		f(h.ctx)
	})
	return true
}

// of returns a serve function for a route, which runs handle in a goroutine. handle must close its connection.
func (h *handlers) of(handle func(context.Context, net.Conn)) func(net.Conn) {
	return func(conn net.Conn) {
		if !h.start(func(ctx context.Context) { handle(ctx, conn) }) {
			_ = conn.Close()
		}
	}
}

// healthCheck answers one request to a Service's healthCheckNodePort, in kube-proxy's format. After any I/O error it just
// closes the connection, which the client counts as a failed check.
func healthCheck(service types.NamespacedName, localEndpoints int) func(context.Context, net.Conn) {
	const (
		timeout    = 10 * time.Second
		maxRequest = 16 << 10
	)
	return func(ctx context.Context, conn net.Conn) {
		defer conn.Close()
		stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
		defer stop()
		_ = conn.SetDeadline(time.Now().Add(timeout)) // fails only on a closed connection, whose read fails too
		request, err := http.ReadRequest(bufio.NewReader(io.LimitReader(conn, maxRequest)))
		if err != nil {
			return
		}
		body := fmt.Sprintf(`{"service": {"namespace": %q, "name": %q}, "localEndpoints": %d, "serviceProxyHealthy": true}`,
			service.Namespace, service.Name, localEndpoints)
		response := http.Response{
			Request: request, StatusCode: http.StatusOK, ProtoMajor: 1, ProtoMinor: 1, Close: true,
			Header: http.Header{"Content-Type": {"application/json"}, "X-Load-Balancing-Endpoint-Weight": {strconv.Itoa(localEndpoints)}},
			Body:   io.NopCloser(strings.NewReader(body)), ContentLength: int64(len(body)),
		}
		if localEndpoints == 0 {
			response.StatusCode = http.StatusServiceUnavailable
		}
		out := bufio.NewWriter(conn)
		if response.Write(out) == nil {
			_ = out.Flush()
		}
	}
}
