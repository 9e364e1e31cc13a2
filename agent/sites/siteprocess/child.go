package siteprocess

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"sync"

	"github.com/fxamacker/cbor/v2"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/sites/httpproxy"
	"github.com/holt-project/holt/internal/sites/acmechallenge"
)

// Options are the settings of a child that do not change while it runs.
type Options struct {
	Node     string
	LogLevel slog.Level
	// Dial connects to endpoints. Only tests set it.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// child is the child's side. The goroutine of handleOrders owns its state.
type child struct {
	conn       *net.UnixConn
	accessLog  *os.File
	log        *slog.Logger
	proxy      *httpproxy.Proxy
	dialer     *remoteDialer
	challenges acmechallenge.Responder
	tables     tableDecoder

	mu        sync.Mutex
	listeners map[uint16]net.Listener // nil once the child drains
	accepting sync.WaitGroup
}

// Serve runs the child, but does not confine it. It drains and returns when the agent tells it to or ctx is done. If the
// connection to the agent is lost, it closes all client connections at once. It closes files.Control.
func Serve(ctx context.Context, files Files, o Options) error {
	conn, err := connOf(files.Control)
	if err != nil {
		return fmt.Errorf("only an agent can start this process: %w", err)
	}
	defer conn.Close()
	c := &child{accessLog: files.AccessLog, listeners: map[uint16]net.Listener{},
		log: slog.New(slog.NewJSONHandler(files.Log, &slog.HandlerOptions{Level: o.LogLevel}))}
	c.conn, _ = conn.(*net.UnixConn)
	if c.conn == nil {
		return errors.New("only an agent can start this process")
	}
	c.dialer = newRemoteDialer(c.send)
	c.proxy, err = httpproxy.New(httpproxy.Config{Log: c.log, Node: o.Node, Dial: o.Dial, DialExternal: c.dialer.dial,
		HTTPChallenge: c.challenges.HTTP, ALPNChallenge: c.challenges.ALPN, Wake: c.requestWake, Suspect: c.suspect})
	if err != nil {
		return err
	}
	ctx, drain := context.WithCancel(ctx)
	connected, disconnect := context.WithCancelCause(context.Background())
	// handleOrders returns only with an error. That error cuts the drain short, and Serve returns it.
	go func() {
		defer drain()
		disconnect(c.handleOrders(drain))
	}()
	<-ctx.Done()
	c.stopAccepting()
	limited, cancel := context.WithTimeout(connected, drainTimeout)
	defer cancel()
	c.proxy.Drain(limited)
	return context.Cause(connected)
}

// send is safe for concurrent use, because a message is one write.
func (c *child) send(r report) error {
	data, err := frame(r)
	if err != nil {
		return err
	}
	_, err = c.conn.Write(data)
	return err
}

func (c *child) suspect(endpoint netip.Addr) {
	_ = c.send(report{Suspect: &endpoint}) // without its agent, the child is about to exit
}

// handleOrders carries out the agent's orders until the connection fails or an order cannot be carried out.
func (c *child) handleOrders(drain func()) error {
	for {
		o, file, err := readOrder(c.conn)
		switch {
		case err != nil:
		case o.Update != nil:
			c.apply(o.Update)
			err = c.send(report{Applied: true})
		case o.Listen != 0:
			err = c.listen(o.Listen, file)
		case o.Client:
			err = c.take(file)
		case o.Scrape:
			go c.answer(file, c.writeMetrics)
		case o.Counters:
			go c.answer(file, func(encoder *cbor.Encoder) { c.writeCounters(encoder, o.EndpointsOf) })
		case o.ActivityOf != nil:
			go c.answer(file, func(encoder *cbor.Encoder) { c.writeActivity(encoder, o.ActivityOf) })
		case o.Check != nil:
			go c.answer(file, func(encoder *cbor.Encoder) { c.writeResults(encoder, *o.Check) })
		case o.Dialed != nil:
			c.dialer.finish(*o.Dialed, file)
		case o.Drain:
			drain()
		}
		if err != nil {
			return fmt.Errorf("handle a message from the agent: %w", err)
		}
	}
}

// apply loads what the new table needs before it switches tables, and drops what the old table needed afterwards, so that
// no request finds a route without its certificates, endpoints or marks. If the settings cannot be applied, it logs the error
// and still switches tables.
func (c *child) apply(u *update) {
	for _, port := range u.ClosedPorts {
		c.closeListener(port)
	}
	if u.Silence != nil {
		c.proxy.SetSilence(*u.Silence)
	}
	c.load(u, true)
	if u.Table != nil {
		if u.Settings.AccessLogFormat != "" {
			u.Settings.AccessLog = c.accessLog
		}
		if err := c.proxy.SetSettings(u.Settings); err != nil {
			c.log.Error("cannot apply the site settings", "error", err)
		}
		c.challenges.Set(&corev1.Secret{Data: u.Challenges})
		c.proxy.SetTable(c.tables.decode(u.Table)) // decode trusts the agent's encoding, and has no errors
	}
	c.load(u, false)
}

// load sets either the entries that have data, or those that remove their key. An invalid Secret is logged, and does not
// stop the other entries.
func (c *child) load(u *update, withData bool) {
	check := func(key string, err error) {
		if err != nil {
			c.log.Warn("a site uses an invalid Secret", "secret", key, "error", err)
		}
	}
	for key, pair := range u.Certificates {
		if withData == (pair.Certificate != nil || pair.Key != nil) {
			check(key, c.proxy.SetCertificate(key, pair.Certificate, pair.Key))
		}
	}
	for key, users := range u.Users {
		if withData == (users != nil) {
			check(key, c.proxy.SetUsers(key, users))
		}
	}
	for key, addrs := range u.Endpoints {
		if withData == (len(addrs) > 0) {
			c.proxy.SetEndpoints(key, addrs)
		}
	}
	for service, mark := range u.Marks {
		if withData == (mark != "") {
			c.proxy.SetMark(service, mark)
		}
	}
}

// listen accepts clients on the socket, unless the child is draining. It always closes the file, because the listener has
// its own descriptor.
func (c *child) listen(port uint16, socket *os.File) error {
	if socket == nil {
		return fmt.Errorf("no file descriptor is left for port %d", port)
	}
	defer socket.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.listeners == nil {
		return nil
	}
	l, err := net.FileListener(socket)
	if err != nil {
		return err
	}
	c.listeners[port] = l
	serve := func(conn net.Conn) {
		c.proxy.ServeConn(conn, netip.AddrPortFrom(localAddr(conn).Addr(), port))
	}
	c.accepting.Go(func() { httpproxy.Accept(l, serve, c.log) })
	return nil
}

func localAddr(conn net.Conn) netip.AddrPort {
	local, _ := conn.LocalAddr().(*net.TCPAddr) // nil has the zero address
	return local.AddrPort()
}

// take serves a client connection that the agent has passed on. It tells the agent before it reads from the connection, so
// the agent can safely give every unconfirmed connection to the next child.
func (c *child) take(socket *os.File) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.listeners == nil {
		_ = socket.Close() // a nil file only returns an error
		return nil
	}
	conn, connErr := connOf(socket)
	// Confirm even a connection that is unusable, or the agent would give it to the next child.
	err := c.send(report{Taken: true})
	if connErr != nil {
		c.log.Warn("cannot accept a client connection", "error", connErr)
	} else {
		c.proxy.ServeConn(conn, localAddr(conn))
	}
	return err
}

func (c *child) closeListener(port uint16) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l := c.listeners[port]; l != nil {
		_ = l.Close() // it is open
		delete(c.listeners, port)
	}
}

// stopAccepting leaves new connections in the backlog of the agent's sockets.
func (c *child) stopAccepting() {
	c.mu.Lock()
	for _, l := range c.listeners {
		_ = l.Close() // it is open
	}
	c.listeners = nil
	c.mu.Unlock()
	c.accepting.Wait()
}
