package serviceclient

import (
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/lru"

	"github.com/holt-project/holt/fsm"
)

// maxClients bounds the clients that a Pool keeps. It drops the least recently used client first.
const maxClients = 200

// Agents returns the base URL of a node's agent, and the transport that authenticates both sides.
type Agents interface {
	Agent(node *corev1.Node) (*url.URL, http.RoundTripper, error)
}

// Service refers to a port of a Service. Port 0 stands for 443.
type Service struct {
	Namespace, Name string
	Port            int32
	Path            string
}

// Target is a server to call. Either URL or Service is set.
type Target struct {
	URL     string
	Service *Service
	// CABundle verifies the server. If it is empty, the system's root CAs are used.
	CABundle           []byte
	InsecureSkipVerify bool
	// Certificate is the optional client certificate. Targets share connections only if the pointer is the same.
	Certificate *tls.Certificate
}

// clientKey is the part of a Target that its connections depend on.
type clientKey struct {
	host        string
	service     Service
	ca          [sha256.Size]byte
	insecure    bool
	certificate *tls.Certificate
}

// Pool shares clients between the callers of one server.
type Pool struct {
	resolver resolver

	mu      sync.Mutex // makes a lookup and the insertion after it atomic
	clients *lru.Cache
}

// New returns an empty Pool. Targets with a URL use neither view nor agents.
func New(view func() fsm.View, agents Agents) *Pool {
	return &Pool{resolver: resolver{view, agents},
		clients: lru.NewWithEvictionFunc(maxClients, func(_ lru.Key, c any) { c.(*http.Client).CloseIdleConnections() })}
}

// Client returns the target's shared client, and a new copy of the URL to send requests to. It is cheap enough for
// each request.
func (p *Pool) Client(t Target) (*http.Client, *url.URL, error) {
	u, err := t.location()
	if err != nil {
		return nil, nil, err
	}
	key := clientKey{host: u.Host, ca: sha256.Sum256(t.CABundle), insecure: t.InsecureSkipVerify, certificate: t.Certificate}
	if s := t.Service; s != nil {
		key.service = Service{Namespace: s.Namespace, Name: s.Name, Port: s.port()}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if c, ok := p.clients.Get(key); ok {
		return c.(*http.Client), u, nil
	}
	config, err := t.tlsConfig(u.Hostname())
	if err != nil {
		return nil, nil, err
	}
	resolve := func() ([]endpoint, error) { return p.resolver.endpoints(key.service) }
	if t.Service == nil {
		address := net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "443"))
		resolve = func() ([]endpoint, error) { return []endpoint{direct(address)}, nil }
	}
	c := &http.Client{Transport: newBalancer(resolve, config),
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	p.clients.Add(key, c)
	return c, u, nil
}

// Close drops all clients and closes their idle connections.
func (p *Pool) Close() { p.clients.Clear() }

func (s Service) port() int32 { return cmp.Or(s.Port, 443) }

func (t Target) location() (*url.URL, error) {
	if s := t.Service; s != nil {
		host := net.JoinHostPort(s.Name+"."+s.Namespace+".svc", strconv.Itoa(int(s.port())))
		return &url.URL{Scheme: "https", Host: host, Path: "/" + strings.TrimPrefix(s.Path, "/")}, nil
	}
	u, err := url.Parse(t.URL)
	if err != nil || u.Scheme != "https" || u.Hostname() == "" {
		return nil, fmt.Errorf("%q is not an https URL with a host", t.URL)
	}
	return u, nil
}

func (t Target) tlsConfig(serverName string) (*tls.Config, error) {
	config := &tls.Config{ServerName: serverName, InsecureSkipVerify: t.InsecureSkipVerify, MinVersion: tls.VersionTLS12}
	if t.Certificate != nil {
		config.Certificates = []tls.Certificate{*t.Certificate}
	}
	if len(t.CABundle) > 0 {
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(t.CABundle) {
			return nil, errors.New("unable to load root certificates: the caBundle has no PEM certificate")
		}
	}
	return config, nil
}
