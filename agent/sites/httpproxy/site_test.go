package httpproxy

import (
	"bufio"
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/holt-project/holt/internal/sites/routing"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// patience ends a test that would hang.
const patience = time.Minute

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func equal[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %#v, want %#v", what, got, want)
	}
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	tick := time.Tick(time.Millisecond)
	for end := time.Now().Add(patience); !holds(); <-tick {
		if time.Now().After(end) {
			t.Fatal("waited in vain until", what)
		}
	}
}

// site is a proxy whose ports 80 and 443 are free ports of loopback.
type site struct {
	t      *testing.T
	proxy  *Proxy
	addrs  map[string]string // by port
	client *http.Client
	dials  atomic.Int32
}

func newSite(t *testing.T, config Config) *site {
	config.Log = slog.New(slog.DiscardHandler)
	config.freshFor = patience
	s := &site{t: t, proxy: must(New(config)), addrs: map[string]string{}}
	for _, port := range []string{"80", "443"} {
		l := must(net.Listen("tcp", "127.0.0.1:0"))
		s.addrs[port] = l.Addr().String()
		t.Cleanup(func() { l.Close() })
		go Accept(l, func(c net.Conn) { s.proxy.ServeConn(c, netip.MustParseAddrPort("127.0.0.1:"+port)) }, config.Log)
	}
	s.useClient(false, &tls.Config{InsecureSkipVerify: true})
	t.Cleanup(func() { s.proxy.Drain(t.Context()) })
	return s
}

func protocols(one, two bool) *http.Protocols {
	p := new(http.Protocols)
	p.SetHTTP1(one)
	p.SetHTTP2(two)
	p.SetUnencryptedHTTP2(two)
	return p
}

func (s *site) useClient(h2 bool, config *tls.Config) {
	s.client = &http.Client{
		Timeout: patience, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{
			Protocols: protocols(!h2, h2), TLSClientConfig: config, DisableCompression: true, MaxIdleConnsPerHost: 16, ExpectContinueTimeout: patience,
			DialContext: func(_ context.Context, _, addr string) (net.Conn, error) {
				s.dials.Add(1)
				_, port, _ := net.SplitHostPort(addr)
				return net.Dial("tcp", s.addrs[port])
			},
		},
	}
	s.t.Cleanup(s.client.CloseIdleConnections)
}

// eachProtocol runs a test with both versions of HTTP on both sides of the proxy.
func eachProtocol(t *testing.T, test func(t *testing.T, s *site, web []routing.Backend)) {
	for i := range 4 {
		t.Run(fmt.Sprintf("HTTP%d to HTTP%d", 1+i/2, 1+i%2), func(t *testing.T) {
			s := newSite(t, Config{})
			web := to("web")
			s.useClient(i/2 == 1, &tls.Config{InsecureSkipVerify: true})
			web[0].HTTP2 = i%2 == 1
			s.route(&routing.Rule{Backends: web})
			test(t, s, web)
		})
	}
}

func to(service string) []routing.Backend {
	return []routing.Backend{{Endpoints: routing.EndpointsKey{Service: service}, Weight: 1}}
}

func (s *site) listen(listeners ...routing.Listener) {
	s.proxy.SetTable(&routing.Table{Listeners: listeners})
}

func (s *site) serve(hosts ...routing.Host) {
	s.listen(routing.Listener{Port: 80, Protocol: routing.HTTP, Hosts: hosts}, routing.Listener{Port: 443, Protocol: routing.HTTPS, Hosts: hosts})
}

func (s *site) route(rules ...*routing.Rule) {
	s.serve(routing.Host{Name: "a.test", Certificates: []string{"shop/tls"}, Rules: rules})
}

func (s *site) endpoints(service string, addrs ...netip.AddrPort) {
	s.proxy.SetEndpoints(routing.EndpointsKey{Service: service}, addrs)
}

func (s *site) start(server *http.Server) netip.AddrPort {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	server.Protocols = protocols(true, true)
	server.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, 0)
	if server.TLSConfig != nil {
		go server.ServeTLS(l, "", "")
	} else {
		go server.Serve(l)
	}
	s.t.Cleanup(func() { server.Close() })
	return addrPort(l.Addr())
}

func (s *site) pods(service string, handlers ...http.HandlerFunc) (addrs []netip.AddrPort) {
	for _, h := range handlers {
		addrs = append(addrs, s.start(&http.Server{Handler: h}))
	}
	s.endpoints(service, addrs...)
	return addrs
}

// echo answers with the request's body, and describes the request in headers.
func echo(pod string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		for name, values := range r.Header {
			w.Header()["Got-"+name] = values
		}
		maps.Copy(w.Header(), http.Header{"Pod": {pod}, "Target": {r.RequestURI}, "Got-Host": {r.Host}, "Peer": {r.RemoteAddr}})
		w.Write(body)
	}
}

// verbatim answers with the given bytes and closes the connection.
func verbatim(answer string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		conn, _, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		io.WriteString(conn, answer)
	}
}

// open sends a request such as "GET /path". The default site is https://a.test.
func (s *site) open(line string, body io.Reader, headers ...string) (*http.Response, error) {
	method, target, _ := strings.Cut(line, " ")
	if target[0] == '/' {
		target = "https://a.test" + target
	}
	r := must(http.NewRequest(method, target, body))
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Add(name, value)
	}
	r.Host = cmp.Or(r.Header.Get("Host"), r.Host)
	return s.client.Do(r)
}

type reply struct {
	t          *testing.T
	line, body string
	status     int
	header     http.Header // with the trailers
}

func (s *site) send(line string, body io.Reader, headers ...string) reply {
	answer, err := s.open(line, body, headers...)
	return s.read(line, answer, err)
}

func (s *site) read(line string, answer *http.Response, err error) reply {
	if err != nil {
		return reply{t: s.t, line: line, body: err.Error()}
	}
	defer answer.Body.Close()
	data, err := io.ReadAll(answer.Body)
	if err != nil {
		return s.read(line, nil, err)
	}
	maps.Copy(answer.Header, answer.Trailer)
	return reply{s.t, line, string(data), answer.StatusCode, answer.Header}
}

func (s *site) get(target string, headers ...string) reply {
	return s.send("GET "+target, nil, headers...)
}

func (s *site) dial(port string) net.Conn {
	conn := must(net.Dial("tcp", s.addrs[port]))
	conn.SetDeadline(time.Now().Add(patience))
	s.t.Cleanup(func() { conn.Close() })
	return conn
}

// raw sends bytes to port 80.
func (s *site) raw(text string) reply {
	conn := s.dial("80")
	io.WriteString(conn, text)
	answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
	return s.read(text, answer, err)
}

// failed is the status of a request without a whole answer.
const failed = 0

// want checks the status and headers. A name without a value must be absent.
func (r reply) want(status int, headers ...string) reply {
	r.t.Helper()
	if r.status != status {
		r.t.Errorf("%q: got %d %.200q, want %d", r.line, r.status, r.body, status)
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		equal(r.t, r.line+": "+name, strings.Join(r.header.Values(name), ","), value)
	}
	return r
}

// newCertificate returns a self-signed certificate, and its PEM with the key.
func newCertificate(name string) (tls.Certificate, []byte) {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{DNSNames: []string{name}, URIs: []*url.URL{{Scheme: "spiffe", Host: "test"}}, NotAfter: time.Unix(4e9, 0)}
	both := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))})...)
	return must(tls.X509KeyPair(both, both)), both
}

func (s *site) certificate(key, name string) {
	_, both := newCertificate(name)
	equal(s.t, "SetCertificate", s.proxy.SetCertificate(key, append([]byte("\ufeff"), both...), both), nil)
}
