package client

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"

	"golang.org/x/net/proxy"
)

// maxProxyHeader bounds a proxy's response to CONNECT, in bytes.
const maxProxyHeader = 64 << 10

// proxyPorts has the default port of each supported scheme.
var proxyPorts = map[string]string{"http": "80", "https": "443", "socks5": "1080", "socks5h": "1080"}

var errTunnel = errors.New("the proxy did not connect to the server")

// ErrProxyLogin matches the error of a request for which a proxy has demanded a valid user and password.
var ErrProxyLogin = errors.New("it returned 407; put a valid user and password into its URL, as in http://USER:PASSWORD@HOST:PORT")

// tunnelError is a failed dial, because the server is unreachable and has not received the request. Its message leaves out
// "dial tcp", because the connection to the proxy has succeeded.
type tunnelError struct{ dial *net.OpError }

func (e tunnelError) Error() string { return e.dial.Err.Error() }

func (e tunnelError) Unwrap() error { return e.dial }

// openTunnel returns a connection to address through the dialer's proxy.
func (d *dialer) openTunnel(ctx context.Context, p *peer, network, address string) (net.Conn, error) {
	proxyURL := d.proxy.urlFor(address)
	defaultPort, supported := proxyPorts[proxyURL.Scheme]
	if !supported {
		return nil, fmt.Errorf("unsupported scheme %q; use http, https or socks5", proxyURL.Scheme)
	}
	conn, err := d.open(ctx, p, network, net.JoinHostPort(proxyURL.Hostname(), cmp.Or(proxyURL.Port(), defaultPort)))
	if err != nil {
		return nil, err
	}
	tunnel := conn
	if proxyURL.Scheme == "https" {
		tunnel = tls.Client(conn, &tls.Config{ServerName: proxyURL.Hostname(), RootCAs: d.proxy.roots})
	}
	request := requestConnect
	if proxyURL.Scheme == "socks5" || proxyURL.Scheme == "socks5h" {
		request = requestSOCKS
	}
	err = runWithTimeout(ctx, &p.reply, func(ctx context.Context) error {
		keepOpen := context.AfterFunc(ctx, func() { conn.Close() })
		err := request(tunnel, proxyURL.User, address)
		if !keepOpen() {
			return ctx.Err()
		}
		return err
	})
	if err != nil {
		conn.Close()
		return nil, tunnelError{&net.OpError{Op: "dial", Net: network, Err: fmt.Errorf("%w: %w", errTunnel, err)}}
	}
	return tunnel, nil
}

// requestConnect asks an HTTP proxy to connect conn to address. user may be nil.
func requestConnect(conn net.Conn, user *url.Userinfo, address string) error {
	request := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: address}, Host: address, Header: http.Header{}}
	if user != nil {
		password, _ := user.Password()
		credentials := base64.StdEncoding.EncodeToString([]byte(user.Username() + ":" + password))
		request.Header.Set("Proxy-Authorization", "Basic "+credentials)
	}
	if err := request.Write(conn); err != nil {
		return err
	}
	// The buffer cannot swallow data from the server, because a TLS server waits for the client to speak first. The body
	// stays open, because after a success it is the tunnel.
	response, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, maxProxyHeader)), request)
	switch {
	case err != nil:
		return err
	case response.StatusCode == http.StatusProxyAuthRequired:
		return ErrProxyLogin
	case response.StatusCode/100 != 2:
		return fmt.Errorf("it returned %d; check that it can reach %s and allows CONNECT to that port", response.StatusCode, address)
	}
	return nil
}

// requestSOCKS asks a SOCKS5 proxy to connect conn to address. The proxy resolves the name. user may be nil.
func requestSOCKS(conn net.Conn, user *url.Userinfo, address string) error {
	var auth *proxy.Auth
	if user != nil {
		password, _ := user.Password()
		auth = &proxy.Auth{User: user.Username(), Password: password}
	}
	socks, err := proxy.SOCKS5("tcp", conn.RemoteAddr().String(), auth, openConn{conn})
	if err != nil {
		return err
	}
	_, err = socks.Dial("tcp", address) // it returns conn
	return err
}

// openConn is a dialer that returns a connection which is already open.
type openConn struct{ conn net.Conn }

func (o openConn) Dial(string, string) (net.Conn, error) { return o.conn, nil }
