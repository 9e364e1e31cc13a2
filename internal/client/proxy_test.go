package client

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/testkit"
)

// proxyFixture is a server, and the number of tunnels that proxies have opened to it.
type proxyFixture struct {
	t       *testing.T
	server  *httptest.Server
	roots   *x509.CertPool
	tunnels atomic.Int32
}

func newProxyFixture(t *testing.T) *proxyFixture {
	f := &proxyFixture{t: t, roots: x509.NewCertPool()}
	f.server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Proto) }))
	f.server.EnableHTTP2 = true
	f.server.StartTLS()
	t.Cleanup(f.server.Close)
	f.roots.AddCert(f.server.Certificate())
	return f
}

// relay joins a proxy's client to the server, if that is the address that the client has asked for.
func (f *proxyFixture) relay(conn net.Conn, address, success string) {
	defer conn.Close()
	if address != f.server.Listener.Addr().String() {
		f.t.Errorf("the proxy was asked for %s", address)
		return
	}
	server, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	f.tunnels.Add(1)
	io.WriteString(conn, success)
	go func() {
		io.Copy(server, conn)
		server.Close()
	}()
	io.Copy(conn, server)
}

// ServeHTTP is a proxy for the user ann with the password secret.
func (f *proxyFixture) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodConnect || r.Header.Get("Proxy-Authorization") != "Basic YW5uOnNlY3JldA==" {
		w.WriteHeader(http.StatusProxyAuthRequired)
		return
	}
	if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
		f.relay(conn, r.Host, "HTTP/1.1 200 OK\r\n\r\n")
	}
}

// serveSOCKS is a proxy for IPv4 addresses, for the same user.
func (f *proxyFixture) serveSOCKS(conn net.Conn) {
	defer conn.Close()
	read := func(n int) []byte {
		data := make([]byte, n)
		io.ReadFull(conn, data)
		return data
	}
	read(int(read(2)[1]))
	io.WriteString(conn, "\x05\x02")
	const login = "\x01\x03ann\x06secret"
	if string(read(len(login))) != login {
		return
	}
	io.WriteString(conn, "\x01\x00")
	request := read(10)
	address := netip.AddrPortFrom(netip.AddrFrom4([4]byte(request[4:8])), binary.BigEndian.Uint16(request[8:]))
	f.relay(conn, address.String(), "\x05\x00\x00\x01\x00\x00\x00\x00\x00\x00")
}

// listen returns the address of a proxy that serves each connection with serve.
func (f *proxyFixture) listen(serve func(net.Conn)) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.Must(f.t, err)
	f.t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go serve(conn)
		}
	}()
	return listener.Addr().String()
}

func (f *proxyFixture) start(start func(http.Handler) *httptest.Server) string {
	proxy := start(f)
	f.t.Cleanup(proxy.Close)
	return proxy.Listener.Addr().String()
}

func (f *proxyFixture) client(proxyURL string, optional bool) *Client {
	proxy, err := ParseProxy(proxyURL)
	testkit.Must(f.t, err)
	proxy.roots = f.roots
	proxy.optional = optional
	proxy.headStart = proxyHeadStart
	c, err := NewWithProxy([]string{f.server.URL}, &tls.Config{RootCAs: f.roots}, "test", time.Minute, proxy)
	testkit.Must(f.t, err)
	f.t.Cleanup(c.Close)
	return c
}

func TestEveryConnectionGoesThroughTheProxy(t *testing.T) {
	f := newProxyFixture(t)
	for scheme, address := range map[string]string{
		"http": f.start(httptest.NewServer), "https": f.start(httptest.NewTLSServer), "socks5": f.listen(f.serveSOCKS),
	} {
		f.tunnels.Store(0)
		c := f.client(scheme+"://ann:secret@"+address, false)
		got, err := c.Fetch(t.Context(), "/")
		if err != nil || string(got) != "HTTP/2.0" {
			t.Fatalf("%s: got %q, %v", scheme, got, err)
		}
		uploader := c.Uploaders()[0]
		for _, other := range []*http.Client{c.upgrades, {Transport: uploader.small}, {Transport: uploader.large}} {
			response, err := other.Get(f.server.URL)
			testkit.Must(t, err)
			response.Body.Close()
		}
		if got := f.tunnels.Load(); got != 4 {
			t.Errorf("%s: %d tunnels", scheme, got)
		}
	}
}

func TestARequiredProxyIsNeverBypassed(t *testing.T) {
	f := newProxyFixture(t)
	address := f.start(httptest.NewServer)
	_, err := f.client("http://ann:guess@"+address, false).Fetch(t.Context(), "/")
	message := fmt.Sprint(err)
	if !errors.Is(err, ErrNoAnswer) || !strings.Contains(message, address) || !strings.Contains(message, "407") || strings.Contains(message, "guess") {
		t.Errorf("got %v", err)
	}
	if !errors.Is(err, ErrProxyLogin) || strings.Contains(message, "dial tcp") {
		t.Errorf("the error does not blame the login alone: %v", err)
	}
}

func TestAnOptionalProxyThatCannotReachTheCluster(t *testing.T) {
	f := newProxyFixture(t)
	respond := func(text string) func(net.Conn) {
		return func(conn net.Conn) {
			defer conn.Close()
			conn.Read(make([]byte, 4096))
			io.WriteString(conn, text)
			io.Copy(io.Discard, conn)
		}
	}
	for name, response := range map[string]string{
		"rejects": "HTTP/1.1 403 Forbidden\r\n\r\n", "hangs": "", "never completes TLS": "HTTP/1.1 200 OK\r\n\r\n",
	} {
		if _, err := f.client("http://"+f.listen(respond(response)), true).Fetch(t.Context(), "/"); err != nil {
			t.Errorf("a proxy that %s: %v", name, err)
		}
	}
	f.server.Close()
	_, err := f.client("http://"+f.start(httptest.NewServer), true).Fetch(t.Context(), "/")
	for _, want := range []string{"through the proxy", "without the proxy of HTTPS_PROXY"} {
		if !errors.Is(err, ErrNoAnswer) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestWhichServersTheEnvironmentProxies(t *testing.T) {
	t.Setenv("HTTPS_PROXY", "proxy.test:3128")
	t.Setenv("NO_PROXY", ".home.test,192.0.2.0/24")
	proxy := ProxyFromEnvironment()
	for address, proxied := range map[string]bool{
		"api.test:6443": true, "198.51.100.1:6443": true, "a.home.test:6443": false, "192.0.2.1:6443": false, "localhost:16443": false,
	} {
		if got := proxy.urlFor(address); (got != nil) != proxied {
			t.Errorf("%s: got %v", address, got)
		}
	}
}
