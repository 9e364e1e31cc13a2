package port

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/auth/oidc"
	"github.com/holt-project/holt/server/console/login"
	"github.com/holt-project/holt/server/objects/protected"
	"github.com/holt-project/holt/server/transport/listener"
)

// retryDelay is the delay before another attempt to open a busy port.
const retryDelay = 5 * time.Second

// minReconcileInterval keeps frequent writes to other ConfigMaps from causing a reconcile each.
const minReconcileInterval = 250 * time.Millisecond

var (
	errOff    = errors.New("this server was started with --console-port=0: remove that flag, or run holt console without --link")
	errClosed = errors.New("the console's port is closed in this cluster; to open it on all servers, run this command with a server's admin.kubeconfig: " +
		"holt kubectl -n kube-system create configmap " + protected.ConsoleOpen.Name)
)

// Config describes the port of one server.
type Config struct {
	Options
	// The port listens on these addresses. VirtualIP and ExternalIP may be the zero value.
	Bind, VirtualIP, ExternalIP netip.Addr
	Store                       *fsm.Store
	Logins                      *login.Logins
	Issuers                     *oidc.Authenticator
	Log                         *slog.Logger
}

// Port is the console of one server.
type Port struct {
	cfg          Config
	certificates certificates
	started      chan struct{} // closed by Run

	mu      sync.Mutex
	handler http.Handler // nil unless Run runs; guarded by mu, like stop
	stop    func()       // nil while the port is closed
}

// New creates a Port. It does not listen until Run is called.
func New(c Config) *Port {
	return &Port{cfg: c, certificates: certificates{secret: c.tlsSecret()}, started: make(chan struct{})}
}

// Run opens and closes the port as the cluster says, until ctx ends. api is the server's API. If the port cannot be opened,
// Run logs the error once and keeps retrying.
func (p *Port) Run(ctx context.Context, api http.Handler) {
	p.setHandler(newGate(p.cfg, api))
	defer p.setHandler(nil)
	close(p.started)
	logged := ""
	for ctx.Err() == nil {
		revision := p.cfg.Store.View().Revision()
		wait := time.Hour
		err := p.reconcile()
		if err != nil && !errors.Is(err, errClosed) && !errors.Is(err, errOff) {
			wait = retryDelay
			if err.Error() != logged {
				p.cfg.Log.Warn("cannot open the console's port; retrying", "error", err)
			}
		}
		logged = fmt.Sprint(err)
		waiting, cancel := context.WithTimeout(ctx, wait)
		_ = p.cfg.Store.WaitChange(waiting, revision, protected.ConsoleOpen.Resource) // a timeout begins the next round too
		cancel()
		sleep.For(ctx, minReconcileInterval)
	}
}

func (p *Port) setHandler(h http.Handler) {
	p.mu.Lock()
	p.handler = h
	p.mu.Unlock()
	_ = p.reconcile() // Run reports a lasting error
}

// reconcile opens or closes the port. It returns why the port is closed, or nil.
func (p *Port) reconcile() (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, enabled := p.cfg.Store.View().Get(protected.ConsoleOpen)
	switch {
	case p.cfg.Port == 0:
		err = errOff
	case !enabled:
		err = errClosed
	case p.handler == nil:
		err = errors.New("this server is stopping: try again")
	case p.stop == nil:
		p.stop, err = p.listen()
		if err != nil {
			err = fmt.Errorf("--console-port %d: %w", p.cfg.Port, err)
		}
	}
	if err != nil && p.stop != nil {
		p.stop()
		p.stop = nil
	}
	return err
}

// listen opens the port and serves it until stop is called.
func (p *Port) listen() (stop func(), err error) {
	config := &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: []string{"h2", "http/1.1"},
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			c, err := p.certificates.current(p.cfg.Store.View())
			if err != nil {
				return nil, err // fails the handshake
			}
			return &c.Certificate, nil
		}}
	address := netip.AddrPortFrom(p.cfg.Bind, p.cfg.Port).String()
	l, err := listener.OpenForBrowsers(address, config, p.cfg.Log)
	if err != nil {
		return nil, err
	}
	if p.cfg.VirtualIP.IsValid() {
		if err := l.AlsoOn(netip.AddrPortFrom(p.cfg.VirtualIP, p.cfg.Port)); err != nil {
			return nil, errors.Join(err, l.Close())
		}
	}
	if p.cfg.ExternalIP.IsValid() {
		if err := l.AlsoOnOwn(netip.AddrPortFrom(p.cfg.ExternalIP, p.cfg.Port)); err != nil {
			return nil, errors.Join(err, l.Close())
		}
	}
	web := listener.NewHTTPServer(p.handler, p.cfg.Log)
	var wg sync.WaitGroup
	// Serve only returns once the server is shut down or the listener is closed. It accepts from an in-memory queue that has
	// no other errors.
	wg.Go(func() { _ = web.Serve(l.API()) })
	p.cfg.Log.Info("the console's port is open", "address", address)
	return func() {
		web.Shutdown()
		_ = l.Close() // the port is free in any case
		wg.Wait()
	}, nil
}
