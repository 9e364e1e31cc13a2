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

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/sites/httpproxy"
	"github.com/holt-project/holt/internal/sites/acmechallenge"
)

// Options are the settings of a child that stay for its life.
type Options struct {
	Node     string
	LogLevel slog.Level
	// Dial connects to endpoints. Only tests set it.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// child is the child's side. The goroutine of obey owns its state.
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

// Serve is the work of a child, without its confinement. It drains and returns when the agent says so, or ctx ends.
// Without the agent it cuts all connections. It closes files.Control.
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
		HTTPChallenge: c.challenges.HTTP, ALPNChallenge: c.challenges.ALPN})
	if err != nil {
		return err
	}
	ctx, drain := context.WithCancel(ctx)
	connected, disconnect := context.WithCancelCause(context.Background())
	go func() {
		defer drain()
		disconnect(c.obey(drain))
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
	if err == nil {
		_, err = c.conn.Write(data)
	}
	return err
}

func (c *child) obey(drain func()) error {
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
			go c.answer(file, c.writeCounters)
		case o.Dialed != nil:
			c.dialer.finish(*o.Dialed, file)
		case o.Drain:
			drain()
		}
		if err != nil {
			return fmt.Errorf("the connection to the agent: %w", err)
		}
	}
}

// apply loads what the new table needs before the switch, and drops what the old table needed after it.
func (c *child) apply(u *update) {
	for _, port := range u.ClosedPorts {
		c.closeListener(port)
	}
	c.load(u, true)
	if u.Table != nil {
		if u.Settings.AccessLogFormat != "" {
			u.Settings.AccessLog = c.accessLog
		}
		if err := c.proxy.SetSettings(u.Settings); err != nil {
			c.log.Error("the settings of sites are refused", "error", err)
		}
		c.challenges.Set(&corev1.Secret{Data: u.Challenges})
		c.proxy.SetTable(c.tables.decode(u.Table))
	}
	c.load(u, false)
}

// load sets either the entries that have data, or those that remove their key.
func (c *child) load(u *update, withData bool) {
	check := func(key string, err error) {
		if err != nil {
			c.log.Warn("a Secret of a site is not valid", "secret", key, "error", err)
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
}

func (c *child) listen(port uint16, socket *os.File) error {
	if socket == nil {
		return fmt.Errorf("no descriptor is left for the port %d", port)
	}
	defer socket.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.listeners == nil {
		return nil
	}
	l, err := net.FileListener(socket)
	if err == nil {
		c.listeners[port] = l
		c.accepting.Go(func() {
			httpproxy.Accept(l, func(conn net.Conn) { c.proxy.ServeConn(conn, netip.AddrPortFrom(localAddr(conn).Addr(), port)) }, c.log)
		})
	}
	return err
}

func localAddr(conn net.Conn) netip.AddrPort {
	local, _ := conn.LocalAddr().(*net.TCPAddr) // nil has the zero address
	return local.AddrPort()
}

// take tells the agent before it reads from the client. So the agent can give any other client to the next child.
func (c *child) take(socket *os.File) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.listeners == nil {
		_ = socket.Close() // a nil file only returns an error
		return nil
	}
	conn, connErr := connOf(socket)
	err := c.send(report{Taken: true})
	if connErr != nil {
		c.log.Warn("a site's connection cannot be accepted", "error", connErr)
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
