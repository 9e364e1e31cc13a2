package acme

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sites/acmechallenge"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/acmetest"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/objects/acmestate"
)

// fixture is a leader, a CA, and a node that learns challenges only when the leader asks for its confirmation.
type fixture struct {
	t         *testing.T
	c         *controllertest.Cluster
	ca        *acmetest.CA
	responder acmechallenge.Responder
	// closed80 fails http-01. While silent is set, a second node serves and confirms nothing.
	closed80, silent atomic.Bool
	askedSilent      atomic.Int32
	onLog            func() // if set, the leader calls it for each line of its log
}

// Write takes the leader's log.
func (f *fixture) Write(line []byte) (int, error) {
	if f.onLog != nil {
		f.onLog()
	}
	return f.t.Output().Write(line)
}

func newFixture(t *testing.T, o acmetest.Options) *fixture {
	testkit.Slow(t)
	t.Parallel()
	f := &fixture{t: t, c: controllertest.New(t)}
	f.c.Create(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: metav1.NamespaceSystem}})
	f.c.Create(&networkingv1.IngressClass{ObjectMeta: metav1.ObjectMeta{Name: ingress.Class}, Spec: networkingv1.IngressClassSpec{Controller: ingress.Controller}})
	plain := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host, _, _ := net.SplitHostPort(r.Host)
		if answer, ok := f.responder.HTTP(host, path.Base(r.URL.Path)); ok && !f.closed80.Load() {
			_, _ = io.WriteString(w, answer)
		}
	}))
	t.Cleanup(plain.Close)
	secure := httptest.NewUnstartedServer(http.NotFoundHandler())
	secure.Config.ErrorLog = log.New(io.Discard, "", 0)
	secure.TLS = &tls.Config{NextProtos: []string{"acme-tls/1"},
		GetCertificate: func(h *tls.ClientHelloInfo) (*tls.Certificate, error) { return f.responder.ALPN(h.ServerName), nil }}
	secure.StartTLS()
	t.Cleanup(secure.Close)
	loopback := netip.MustParseAddr("127.0.0.1")
	o.Address = loopback
	o.HTTPPort = plain.Listener.Addr().(*net.TCPAddr).Port
	o.TLSPort = secure.Listener.Addr().(*net.TCPAddr).Port
	o.Resolve = func(host string) netip.Addr {
		if strings.HasPrefix(host, "unknown.") {
			return netip.Addr{}
		}
		return loopback
	}
	f.ca = acmetest.Start(t, o)
	return f
}

// configure writes the settings of the test's CA, with further values as key=value.
func (f *fixture) configure(values ...string) {
	s := f.ca.Settings()
	for _, pair := range values {
		key, value, _ := strings.Cut(pair, "=")
		s.Data[key] = []byte(value)
	}
	f.c.Put(s)
}

// lead begins a term that lasts as long as ctx. It returns a function that ends the term and waits for its end.
func (f *fixture) lead(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	logger := slog.New(slog.NewTextHandler(f, nil))
	var wg sync.WaitGroup
	wg.Go(func() { controllers.Run(ctx, NewIngressConditions(), f.c.Store, f.c.Writer, logger) })
	wg.Go(func() {
		Run(ctx, Config{Store: f.c.Store, Writer: f.c.Writer, Serving: f.serving, Confirm: f.confirm, Log: logger,
			Sources: []acmestate.Source{IngressSource()}})
	})
	stop = func() {
		cancel()
		wg.Wait()
	}
	f.t.Cleanup(stop)
	return stop
}

func (f *fixture) serving(fsm.View) []*corev1.Node {
	nodes := []*corev1.Node{{ObjectMeta: metav1.ObjectMeta{Name: "good"}}}
	if f.silent.Load() {
		nodes = append(nodes, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "silent"}})
	}
	return nodes
}

var confirming sync.Mutex // keeps an older Secret from replacing a newer one

func (f *fixture) confirm(_ context.Context, node *corev1.Node, _ uint64) error {
	if node.Name == "silent" {
		f.askedSilent.Add(1)
		return errors.New("no answer")
	}
	confirming.Lock()
	defer confirming.Unlock()
	f.responder.Set(f.challenges())
	return nil
}

func (f *fixture) challenges() *corev1.Secret {
	key := acmestate.SystemKey(acmechallenge.SecretName)
	o, _ := f.c.Store.View().Get(key)
	return editable(key, o, "")
}

// site returns an Ingress whose Secret has the same name.
func site(name string, hosts ...string) *networkingv1.Ingress {
	return &networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name},
		Spec: networkingv1.IngressSpec{IngressClassName: new(ingress.Class),
			TLS: []networkingv1.IngressTLS{{SecretName: name, Hosts: hosts}}, Rules: []networkingv1.IngressRule{{}}}}
}

func (f *fixture) await(what string, done func() bool) {
	f.t.Helper()
	tick := time.Tick(10 * time.Millisecond)
	deadline := time.After(2 * time.Minute)
	for !done() {
		select {
		case <-tick:
		case <-deadline:
			for o := range acmestate.Records(f.c.Store.View()) {
				f.t.Log(acmestate.Decode(o).Condition)
			}
			f.t.Fatalf("waited in vain for %s; the CA has seen %+v", what, f.ca.Counts())
		}
	}
}

// awaitReason returns the message of the Ingress's condition once that has the reason.
func (f *fixture) awaitReason(name, reason string) string {
	f.t.Helper()
	var c metav1.Condition
	f.await(name+" to be "+reason, func() bool {
		c = acmestate.IngressConditions(controllertest.Get[*networkingv1.Ingress](f.c, name))[name]
		return c.Reason == reason
	})
	return c.Message
}

// awaitCertificate returns the Secret's certificate, verified for the hosts.
func (f *fixture) awaitCertificate(name string, hosts ...string) *x509.Certificate {
	f.t.Helper()
	f.awaitReason(name, "Issued")
	data := controllertest.Get[*corev1.Secret](f.c, name).Data
	pair, err := tls.X509KeyPair(data["tls.crt"], data["tls.key"])
	if err != nil {
		f.t.Fatal(err)
	}
	chain := x509.NewCertPool()
	chain.AppendCertsFromPEM(data["tls.crt"])
	for _, host := range hosts {
		if _, err := pair.Leaf.Verify(x509.VerifyOptions{DNSName: host, Roots: f.ca.Roots, Intermediates: chain}); err != nil {
			f.t.Fatal(err)
		}
	}
	return pair.Leaf
}

func (f *fixture) record(name string) acmestate.Record {
	o, _ := f.c.Store.View().Get(acmestate.RecordKey("default", name))
	return acmestate.Decode(o)
}

func (f *fixture) wantOrders(orders, certificates int) {
	f.t.Helper()
	if got := f.ca.Counts(); got.Orders != orders || got.Certificates != certificates || got.Accounts != 1 {
		f.t.Errorf("the CA has seen %+v, want 1 account, %d orders and %d certificates", got, orders, certificates)
	}
}
