package httpproxy

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/silence"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/sites/routing"
)

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// Config connects a Proxy with the agent. Every field is optional.
type Config struct {
	Log  *slog.Logger
	Node string // the label controller_pod of the metrics

	// Dial connects to endpoints. The caller of SetEndpoints leaves forbidden addresses out.
	Dial dialFunc
	// DialExternal connects to the URLs of a namespace's external authentication. It must reject forbidden addresses. The
	// default rejects all addresses.
	DialExternal func(ctx context.Context, namespace, address string) (net.Conn, error)

	// HTTPChallenge answers ACME's HTTP-01. A request for an unknown token is routed as usual.
	HTTPChallenge func(host, token string) (keyAuthorization string, ok bool)
	// ALPNChallenge returns the certificate for ACME's TLS-ALPN-01, or nil.
	ALPNChallenge func(serverName string) *tls.Certificate

	// Wake is called again and again while requests wait for a sleeping app, and once for a surge. It is called concurrently.
	Wake func(appsleep.WakeRequest)

	// Suspect is called with the address of an endpoint whose answer is overdue. It is called concurrently. See SetSilence.
	Suspect func(netip.Addr)

	Settings Settings // until the first SetSettings

	ackTimeout, freshFor time.Duration // tests change them
	nodes                *silence.Latest
	sockets              *podSockets
}

// Settings may change while the proxy runs.
type Settings struct {
	ProxyProtocolFrom []netip.Prefix // these peers must send a PROXY header
	TrustedProxies    []netip.Prefix // the X-Forwarded headers of these peers are trusted
	AccessLog         io.Writer
	AccessLogFormat   string // "combined", which is the default, "common", "ingress-nginx" or "json"
	Compress          bool   // for all rules
}

// Proxy serves the sites of a node.
type Proxy struct {
	config   Config
	settings atomic.Pointer[settings]
	tableMu  sync.Mutex // serializes SetTable, SetEndpoints and SetMark
	table    atomic.Pointer[table]

	certificates certificates
	users        registry[string, *users]
	endpoints    endpoints
	clients      *clients
	tlsConfig    *tls.Config
	accessLog    logBuffer

	background context.Context // canceled by Drain
	stop       context.CancelFunc
	mirrors    chan struct{} // a semaphore for mirrored requests
	hashing    turn          // for password hashes
	lastWarned atomic.Int64  // in Unix seconds
}

type settings struct {
	Settings
	formatLog logFormat
}

// New returns a proxy with an empty table. Drain releases it.
func New(config Config) (*Proxy, error) {
	if err := acceptNegativeSerials(); err != nil {
		return nil, err
	}
	config.Log = cmp.Or(config.Log, slog.Default())
	config.ackTimeout = cmp.Or(config.ackTimeout, ackTimeout)
	config.freshFor = cmp.Or(config.freshFor, freshFor)
	if config.Dial == nil {
		config.Dial = new(net.Dialer).DialContext
	}
	if config.DialExternal == nil {
		config.DialExternal = func(context.Context, string, string) (net.Conn, error) { return nil, errors.ErrUnsupported }
	}
	if config.Wake == nil {
		config.Wake = func(appsleep.WakeRequest) {}
	}
	if config.Suspect == nil {
		config.Suspect = func(netip.Addr) {}
	}
	config.nodes = silence.NewLatest()
	config.sockets = &podSockets{nodes: config.nodes, open: map[*podSocket]struct{}{}}
	p := &Proxy{config: config, mirrors: make(chan struct{}, maxMirrors), hashing: newTurn()}
	if err := p.SetSettings(config.Settings); err != nil {
		return nil, err
	}
	p.background, p.stop = context.WithCancel(context.Background())
	p.endpoints.config = &p.config
	p.endpoints.retired = map[routing.EndpointsKey]*time.Timer{}
	p.endpoints.activities.config = &p.config
	p.endpoints.activities.marked = map[types.NamespacedName]*activity{}
	p.tlsConfig = &tls.Config{GetConfigForClient: p.configForClient}
	empty := &table{unmatched: &routeStats{labels: routeLabels{source: routing.Source{Name: "-"}}}}
	empty.services = empty.listServices
	p.table.Store(empty)
	p.clients = newClients(config.Log)
	return p, nil
}

// SetSettings replaces the settings for new connections and requests. After an error the old settings stay.
func (p *Proxy) SetSettings(s Settings) error {
	format, err := logFormatNamed(s.AccessLogFormat)
	if err != nil {
		return err
	}
	p.settings.Store(&settings{s, format})
	return nil
}

// SetTable replaces the routing table.
func (p *Proxy) SetTable(t *routing.Table) {
	p.tableMu.Lock()
	defer p.tableMu.Unlock()
	next := compileTable(t, p.table.Load(), &p.certificates, &p.endpoints)
	p.endpoints.dropRetired(next.services)
	p.table.Store(next)
}

// SetEndpoints replaces the endpoints of a key. Requests in flight to removed endpoints go on.
func (p *Proxy) SetEndpoints(key routing.EndpointsKey, addrs []netip.AddrPort) {
	p.tableMu.Lock()
	defer p.tableMu.Unlock()
	becameReady := len(addrs) > 0 && p.endpoints.services.get(key) == nil
	defer p.endpoints.activities.announceEndpoints(key, becameReady)
	if len(addrs) == 0 && !p.table.Load().services()[key] {
		p.endpoints.retire(key)
	} else {
		p.endpoints.set(key, addrs)
	}
}

// SetCertificate replaces the certificate of a key "namespace/name". Nil removes it. After an error the old one stays.
func (p *Proxy) SetCertificate(key string, certPEM, keyPEM []byte) error {
	if certPEM == nil && keyPEM == nil {
		p.certificates.byKey.remove(key)
		return nil
	}
	cert, err := routing.KeyPair(certPEM, keyPEM)
	if err != nil {
		return err
	}
	if leaf := cert.Leaf; leaf != nil { // the other fields are never read, and would lengthen every garbage collection
		cert.Leaf = &x509.Certificate{DNSNames: leaf.DNSNames, IPAddresses: leaf.IPAddresses, NotAfter: leaf.NotAfter}
	}
	namespace, _, _ := strings.Cut(key, "/")
	signInTurn(&cert, p.endpoints.shares.of(namespace))
	p.certificates.byKey.put(key, &cert)
	return nil
}

// SetUsers replaces the htpasswd file of a key. Nil removes it. The error reports the first invalid line, but the valid
// lines are still used.
func (p *Proxy) SetUsers(key string, htpasswd []byte) error {
	if htpasswd == nil {
		p.users.remove(key)
		return nil
	}
	u, err := parseUsers(htpasswd)
	p.users.put(key, u)
	return err
}

// Collector returns the metrics, under the names of ingress-nginx.
func (p *Proxy) Collector() prometheus.Collector { return collector{p} }

// Drain asks clients to disconnect, and waits for their requests until ctx is done. Then it closes the remaining
// connections. The caller must stop accepting connections first. The proxy serves nothing afterwards.
func (p *Proxy) Drain(ctx context.Context) {
	p.clients.drain(ctx)
	p.stop()
	p.endpoints.close()
	p.accessLog.wait(ctx)
}

// warn logs at most one line a second, because clients decide how often requests fail.
func (p *Proxy) warn(message string, source routing.Source, err error) {
	if now := time.Now().Unix(); p.lastWarned.Swap(now) != now {
		p.config.Log.Warn(message, "kind", source.Kind, "namespace", source.Namespace, "name", source.Name, "error", err)
	}
}
