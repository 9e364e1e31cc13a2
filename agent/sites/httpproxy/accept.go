package httpproxy

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/httpserver"
	"github.com/holt-project/holt/internal/sites/routing"
)

const acmeProtocol = "acme-tls/1"

// acceptRetryDelay is the delay after repeated accept failures, such as when no file descriptor is left.
const acceptRetryDelay = 50 * time.Millisecond

// Accept passes the connections of l to serve, which must return at once. It returns when l is closed. Any other error is
// retried, and only the first of a series is logged.
func Accept(l net.Listener, serve func(net.Conn), log *slog.Logger) {
	failing := false
	for {
		conn, err := l.Accept()
		switch {
		case err == nil:
			serve(conn)
		case errors.Is(err, net.ErrClosed):
			return
		case !failing:
			log.Warn("cannot accept a client connection; will retry", "error", err)
		default:
			time.Sleep(acceptRetryDelay)
		}
		failing = err != nil
	}
}

// ServeConn takes a connection over and returns at once. local selects the table's listeners.
func (p *Proxy) ServeConn(conn net.Conn, local netip.AddrPort) {
	c := &clientConn{
		Conn:    conn,
		clients: p.clients,
		local:   netip.AddrPortFrom(plainAddr(local.Addr()), local.Port()),
		peer:    plainAddr(addrPort(conn.RemoteAddr()).Addr()),
	}
	if !p.clients.add(c) {
		conn.Close()
		return
	}
	go func() {
		if err := p.dispatch(c); err != nil {
			p.config.Log.Debug("rejected a client connection", "client", c.peer, "error", err)
			c.Close()
		}
	}()
}

func addrPort(addr net.Addr) netip.AddrPort {
	tcp, _ := addr.(*net.TCPAddr)
	return tcp.AddrPort()
}

// plainAddr strips the IPv4-in-IPv6 mapping and the zone, because netip.Prefix.Contains never matches with either.
func plainAddr(addr netip.Addr) netip.Addr { return addr.Unmap().WithZone("") }

func inRanges(ranges []netip.Prefix, addr netip.Addr) bool {
	return slices.ContainsFunc(ranges, func(p netip.Prefix) bool { return p.Contains(addr) })
}

var errNoListener = errors.New("no listener matches this port and host name")

// dispatch reads the PROXY header and the TLS handshake, and passes the connection to the code for its protocol. If it
// fails, the caller must close the connection.
func (p *Proxy) dispatch(c *clientConn) error {
	c.SetDeadline(time.Now().Add(httpserver.HeaderTimeout)) // fails only on a closed connection, whose reads fail too
	settings := p.settings.Load()
	if inRanges(settings.ProxyProtocolFrom, c.peer) {
		header, unread, err := readProxyHeader(c.Conn, c.peer)
		if err != nil {
			return err
		}
		c.peer = header.client
		c.unread = unread
		c.viaHTTPSPort = header.port == ports.HTTPS && c.local.Port() != ports.HTTPS
	}
	if !inRanges(settings.TrustedProxies, c.peer) && !p.clients.assign(c) {
		return errors.New("the client has too many connections")
	}
	c.peerText = c.peer.String()
	port := p.table.Load().port(c.local)
	if port == nil {
		return errNoListener
	}
	if !port.tls {
		c.protocol = routing.HTTP
		p.serveRequests(c, c)
		return nil
	}
	c.secure = true
	if port.passthrough {
		// If no ClientHello can be read, hello is nil, and the handshake below reports the error.
		if hello := peekHello(c); hello != nil && p.challengeCertificate(hello) == nil {
			c.serverName = strings.ToLower(hello.ServerName)
			switch l := port.listener(c.serverName); {
			case l == nil: // the Gateway API wants a closed connection, not an alert
				return errNoListener
			case l.protocol == routing.TLSPassthrough:
				c.protocol = l.protocol
				return p.serveStream(c, c)
			}
		}
	}
	secure := tls.Server(c, p.tlsConfig)
	if err := secure.Handshake(); err != nil {
		if plain, ok := errors.AsType[tls.RecordHeaderError](err); ok && plain.Conn != nil {
			// The client did not speak TLS. This hint is best effort, because the connection is closed either way.
			io.WriteString(c, "HTTP/1.0 400 Bad Request\r\nContent-Type: text/plain\r\n\r\nThis port speaks TLS. Use https://.\n")
		}
		return err
	}
	switch c.protocol {
	case routing.HTTPS:
		p.serveRequests(c, secure)
		return nil
	case routing.TLSTerminate:
		return p.serveStream(c, secure)
	}
	return secure.Close() // the handshake was the answer to a challenge
}

func (p *Proxy) serveRequests(c *clientConn, stream net.Conn) {
	p.clients.server.Serve(stream, func(ctx context.Context, w httpserver.Writer, in *http.Request) { p.serveHTTP(ctx, c, w, in) })
}

func (p *Proxy) challengeCertificate(hello *tls.ClientHelloInfo) *tls.Certificate {
	if find := p.config.ALPNChallenge; find != nil && slices.Equal(hello.SupportedProtos, []string{acmeProtocol}) {
		return find(strings.ToLower(hello.ServerName))
	}
	return nil
}

// cipherSuites are those of TLS 1.2 with forward secrecy and authenticated encryption.
var cipherSuites = []uint16{
	tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
	tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
	tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256, tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
}

// configForClient selects the listener, and records its settings in the connection.
func (p *Proxy) configForClient(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	if cert := p.challengeCertificate(hello); cert != nil {
		return &tls.Config{Certificates: []tls.Certificate{*cert}, NextProtos: []string{acmeProtocol}, SessionTicketsDisabled: true}, nil
	}
	c := hello.Conn.(*clientConn)
	c.serverName = strings.ToLower(hello.ServerName)
	l := p.table.Load().port(c.local).listener(c.serverName)
	if l == nil || (l.protocol != routing.HTTPS && l.protocol != routing.TLSTerminate) {
		return &tls.Config{SessionTicketsDisabled: true}, nil // without certificates the alert is "unrecognized name"
	}
	cert, err := p.certificates.choose(hello, l, c.serverName)
	if err != nil {
		return nil, err
	}
	c.protocol = l.protocol
	c.clientAuth = l.clientAuth
	config := &tls.Config{Certificates: []tls.Certificate{*cert}, CipherSuites: cipherSuites}
	if l.protocol == routing.HTTPS {
		config.NextProtos = []string{"h2", "http/1.1", "http/1.0"}
	}
	if l.clientAuth != nil {
		// Disable session tickets, or a client could skip the check by resuming a session from another listener.
		config.ClientAuth = tls.RequireAndVerifyClientCert
		config.ClientCAs = l.clientCAs
		config.SessionTicketsDisabled = true
		if l.clientAuth.Optional {
			config.ClientAuth = tls.RequestClientCert
		} else if l.clientAuth.MaxChainLength > 0 {
			config.VerifyConnection = limitChainLength(l.clientAuth.MaxChainLength)
		}
	}
	return config, nil
}

func limitChainLength(limit int) func(tls.ConnectionState) error {
	return func(state tls.ConnectionState) error {
		for _, chain := range state.VerifiedChains {
			if len(chain) <= limit {
				return nil
			}
		}
		return errors.New("the client's certificate chain is longer than auth-tls-verify-depth allows")
	}
}

// peekHello returns the ClientHello, or nil, and leaves its bytes to be read again.
func peekHello(c *clientConn) (hello *tls.ClientHelloInfo) {
	var seen bytes.Buffer
	recorder := io.TeeReader(io.LimitReader(c, httpserver.MaxHeaderBytes), &seen)
	config := &tls.Config{
		GetConfigForClient: func(h *tls.ClientHelloInfo) (*tls.Config, error) {
			hello = h
			return nil, io.EOF // abort the handshake
		},
	}
	// Always fails; hello stays nil unless a ClientHello was parsed.
	tls.Server(readOnlyConn{c, recorder}, config).Handshake()
	c.unread = append(seen.Bytes(), c.unread...)
	return hello
}

type readOnlyConn struct {
	net.Conn
	reader io.Reader
}

func (c readOnlyConn) Read(p []byte) (int, error) { return c.reader.Read(p) }
func (c readOnlyConn) Write([]byte) (int, error)  { return 0, io.ErrClosedPipe }
