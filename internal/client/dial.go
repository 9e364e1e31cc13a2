package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// maxConnect bounds the timeout of a TCP connect. It is short, because the server's kernel answers even under load,
	// and because a long connect is slow to notice that the network is back.
	maxConnect = 3 * time.Second
	// maxReply bounds the timeout of a TLS handshake and of a ping, which the server's process has to answer.
	maxReply = 20 * time.Second
	// pingAfter is how long a connection may be silent before the client sends a ping.
	pingAfter = time.Second
	// pollingIdleTimeout outlasts the pause between the rounds of a poll, and ends before an agent closes the connection.
	pollingIdleTimeout = 90 * time.Second
	// replySteps divides each wait for the server. A stall of the client itself uses up only one step.
	replySteps = 4
	// keepAliveProbes is so high that unanswered probes do not close a connection before maxReply has passed.
	keepAliveProbes = 60
)

// NewTransport creates a transport whose timeouts adapt to the speed of each server. The shortest timeout is least.
func NewTransport(config *tls.Config, least time.Duration) *http.Transport {
	return newTransport(config, least, nil)
}

// newTransport is like NewTransport, with a proxy that may be nil.
func newTransport(config *tls.Config, least time.Duration, proxy *Proxy) *http.Transport {
	return &http.Transport{
		TLSClientConfig:   config.Clone(), // for proxies that dial by themselves
		DialContext:       (&net.Dialer{Timeout: maxConnect}).DialContext,
		DialTLSContext:    proxy.wrap(newDialer(config, least)),
		ForceAttemptHTTP2: true,
		// The transport's ping timeout cannot change, so watchedConn enforces the current one.
		HTTP2:           &http.HTTP2Config{SendPingTimeout: pingAfter, PingTimeout: 2 * maxReply},
		IdleConnTimeout: time.Minute,
	}
}

// newUpgradeTransport keeps no idle connections, because HTTP/1.1 has no pings that would notice a dead server.
func newUpgradeTransport(config *tls.Config, least time.Duration, proxy *Proxy) *http.Transport {
	d := newDialer(config, least)
	d.noHTTP2 = true
	return &http.Transport{DialTLSContext: proxy.wrap(d), DisableKeepAlives: true}
}

// NewPollingTransport is for short requests that have their own deadline, and are repeated regularly. It uses HTTP/1.1, so an idle
// connection needs no pings, and a request that times out takes its connection with it.
func NewPollingTransport(config *tls.Config, least time.Duration) *http.Transport {
	d := newDialer(config, least)
	d.noHTTP2 = true
	return &http.Transport{DialTLSContext: d.dial, IdleConnTimeout: pollingIdleTimeout}
}

func newDialer(config *tls.Config, least time.Duration) *dialer {
	var tcp net.Dialer
	if least > minTimeout {
		// If the virtual IP moves away from a frozen server, a waiting client would never learn of it, because it has nothing to
		// send. A keep-alive probe reaches the new holder, which resets the connection long before the timeout.
		tcp.KeepAliveConfig = net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: keepAliveProbes}
	}
	return &dialer{tls: config, least: least, connect: tcp.DialContext, peers: map[string]*peer{}}
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// dialer opens TLS connections.
type dialer struct {
	tls     *tls.Config // may be nil
	least   time.Duration
	noHTTP2 bool
	connect dialFunc
	proxy   *Proxy // if set, it has a URL for every address that is dialed

	mu    sync.Mutex
	peers map[string]*peer // by address; guarded by mu
}

// peer is what a dialer remembers of one server.
type peer struct {
	connect, reply adaptiveTimeout
	handshaking    chan struct{}         // holds a value during a handshake
	lastTimeout    atomic.Pointer[error] // of the last handshake that timed out
}

func (d *dialer) peer(address string) *peer {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.peers[address] == nil {
		d.peers[address] = &peer{
			connect:     adaptiveTimeout{least: d.least, limit: maxConnect},
			reply:       adaptiveTimeout{least: d.least, limit: maxReply},
			handshaking: make(chan struct{}, 1),
		}
	}
	return d.peers[address]
}

// handshake runs one TLS handshake at a time, and the waiting dials share its timeout. Since the timeout doubles, an
// overloaded server gets ever fewer handshakes, however many requests wait.
func (p *peer) handshake(ctx context.Context, conn *tls.Conn) error {
	before := p.lastTimeout.Load()
	select {
	case p.handshaking <- struct{}{}:
		defer func() { <-p.handshaking }()
	case <-ctx.Done():
		return ctx.Err()
	}
	// If another handshake timed out while this one waited, fail with that error instead of trying.
	if last := p.lastTimeout.Load(); last != before {
		return *last
	}
	err := runWithTimeout(ctx, &p.reply, conn.HandshakeContext)
	if isTimeout(err) {
		p.lastTimeout.Store(&err)
	}
	return err
}

func (d *dialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	p := d.peer(address)
	config := d.tls.Clone()
	if config == nil {
		config = &tls.Config{}
	}
	config.NextProtos = []string{"h2", "http/1.1"}
	if d.noHTTP2 {
		config.NextProtos = []string{"http/1.1"}
	}
	if config.ServerName == "" {
		config.ServerName, _, _ = net.SplitHostPort(address) // a malformed address fails to connect
	}
	open := d.open
	if d.proxy != nil {
		open = d.openTunnel
	}
	stream, err := open(ctx, p, network, address)
	if err != nil {
		return nil, err
	}
	raw := &watchedConn{Conn: stream}
	conn := tls.Client(raw, config)
	if err := p.handshake(ctx, conn); err != nil {
		_ = raw.Close() // the handshake's error is the one to report
		return nil, fmt.Errorf("%w: %w", errHandshake, err)
	}
	if conn.ConnectionState().NegotiatedProtocol == "h2" { // HTTP/1 has no pings
		raw.reply = &p.reply
	}
	return conn, nil
}

// open connects to an address within the peer's timeout.
func (d *dialer) open(ctx context.Context, p *peer, network, address string) (conn net.Conn, err error) {
	err = runWithTimeout(ctx, &p.connect, func(ctx context.Context) (err error) {
		conn, err = d.connectInAttempts(ctx, network, address)
		return err
	})
	return conn, err
}

// connectInAttempts starts over every maxConnect until ctx ends. Within one attempt, the kernel doubles the pause between its SYNs,
// so it would reach the new holder of a virtual IP several seconds late.
func (d *dialer) connectInAttempts(ctx context.Context, network, address string) (net.Conn, error) {
	if d.least <= maxConnect { // the caller's timeout allows only one attempt
		return d.connect(ctx, network, address)
	}
	for {
		attempt, cancel := context.WithTimeout(ctx, maxConnect)
		conn, err := d.connect(attempt, network, address)
		cancel()
		// Only a timeout is retried. A success or any other error is final.
		if !isTimeout(err) || ctx.Err() != nil {
			return conn, err
		}
	}
}

// runWithTimeout runs step with the current timeout, and adapts the timeout to the result.
func runWithTimeout(ctx context.Context, t *adaptiveTimeout, step func(context.Context) error) error {
	timeout := t.get()
	ctx, cancel := context.WithCancel(ctx)
	waited := make(chan time.Duration)
	go func() {
		sum := waitInSteps(ctx, timeout/replySteps)
		cancel()
		waited <- sum
	}()
	err := step(ctx)
	cancel()
	took := <-waited
	switch {
	case err == nil:
		t.succeeded(took)
	case took >= timeout.Truncate(replySteps):
		t.expired(timeout)
		return fmt.Errorf("no answer within %s: %w", timeout.Round(time.Millisecond), context.DeadlineExceeded)
	}
	return err
}

// waitInSteps waits for replySteps steps, or until ctx is done. It returns the time waited, counting each step as at most
// its nominal length, so that a stall of this process does not count against the server.
func waitInSteps(ctx context.Context, step time.Duration) (waited time.Duration) {
	for range replySteps {
		began := time.Now()
		select {
		case <-time.After(step):
			waited += step
		case <-ctx.Done():
			return waited + min(time.Since(began), step)
		}
	}
	return waited
}

func isTimeout(err error) bool {
	var e net.Error
	return errors.As(err, &e) && e.Timeout()
}

// IsUnreachable reports whether a connection could not be made, or the other side stayed silent.
func IsUnreachable(err error) bool {
	failed, ok := errors.AsType[*net.OpError](err)
	return ok && failed.Op == "dial" || errors.Is(err, context.DeadlineExceeded)
}

var errHandshake = errors.New("TLS handshake")

// isBrokenConnection reports whether the other side has closed or reset the connection.
func isBrokenConnection(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// rejectedByTLS reports whether the server has sent a TLS alert, for example because the client's certificate has expired. In
// TLS 1.3 that alert arrives after the client has sent its request. It compares text for the same reason as IsUnknownAuthority.
func rejectedByTLS(err error) bool { return strings.Contains(err.Error(), "remote error: tls:") }

// IsUnknownAuthority reports whether a server rejected the client's certificate because it does not trust the CA. It
// compares text, because crypto/tls exports no type for an alert from the peer.
func IsUnknownAuthority(err error) bool {
	return err != nil && strings.Contains(err.Error(), "remote error: tls: unknown certificate authority")
}
