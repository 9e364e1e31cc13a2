package sites

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/sites/httpproxy"
	"github.com/holt-project/holt/agent/sites/siteprocess"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/sites/acmechallenge"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/internal/sites/routing"
)

// dataPath gives the site process a table and everything that the table refers to.
type dataPath struct {
	process   *process
	endpoints *endpoints
}

// set applies a table, and starts the process if the table has listeners. It adds the new table's endpoints before the
// switch and removes the old table's endpoints after it, so that no request finds a route without its endpoints.
func (d *dataPath) set(in *input, table *routing.Table) {
	if len(table.Listeners) > 0 {
		d.process.start()
	}
	if p := d.process.Load(); p != nil {
		refs := referencesOf(table)
		d.endpoints.add(refs.endpoints)
		p.Set(stateOf(in, table, refs))
		d.endpoints.keepOnly(refs.endpoints)
	}
}

// stateOf takes from the Secrets only the files that the table needs.
func stateOf(in *input, table *routing.Table, refs references) siteprocess.State {
	s := siteprocess.State{
		Table:        table,
		Certificates: make(map[string]siteprocess.KeyPair, len(refs.certificates)),
		Users:        map[string][]byte{},
		Settings: httpproxy.Settings{
			ProxyProtocolFrom: in.settings.ProxyProtocol,
			TrustedProxies:    in.settings.TrustedProxies,
			AccessLogFormat:   in.settings.AccessLog,
			Compress:          in.settings.Compress,
		},
	}
	for key := range refs.certificates {
		namespace, name, _ := strings.Cut(key, "/")
		if secret := in.secret(namespace, name); secret != nil {
			files := secret.Data
			s.Certificates[key] = siteprocess.KeyPair{Certificate: files[corev1.TLSCertKey], Key: files[corev1.TLSPrivateKeyKey]}
		}
	}
	for key := range refs.users {
		if _, file := ingress.Users(key, in.secret); file != nil {
			s.Users[key] = file
		}
	}
	if secret := in.secret(metav1.NamespaceSystem, acmechallenge.SecretName); secret != nil {
		s.Challenges = secret.Data
	}
	return s
}

// process has a Supervisor while the node has a site. Only Run's goroutine starts and stops it.
type process struct {
	atomic.Pointer[siteprocess.Supervisor]
	cfg     siteprocess.Config
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func (p *process) start() {
	if p.Load() != nil {
		return
	}
	supervisor := siteprocess.New(p.cfg)
	ctx, cancel := context.WithCancel(context.Background())
	p.cancel = cancel
	p.Store(supervisor)
	p.running.Go(func() { supervisor.Run(ctx) })
}

// stop does not wait for the process to drain, so that a new site can start right away.
func (p *process) stop() {
	if p.Swap(nil) != nil {
		p.cancel()
	}
}

// flush waits for the process, and reports whether it has applied all changes.
func (p *process) flush(ctx context.Context) bool {
	supervisor := p.Load()
	return supervisor == nil || supervisor.Flush(ctx)
}

func (p *process) setEndpoints(key routing.EndpointsKey, addrs []netip.AddrPort) {
	p.Load().SetEndpoints(key, addrs) // only a table with listeners has endpoints
}

func (p *process) setMark(service types.NamespacedName, mark appsleep.Mark) {
	p.Load().SetMark(service, mark)
}

// serveConn takes a client's connection over and returns at once.
func (p *process) serveConn(c net.Conn) {
	if supervisor := p.Load(); supervisor != nil {
		supervisor.ServeConn(c)
	} else {
		_ = c.Close() // the node serves no site
	}
}
