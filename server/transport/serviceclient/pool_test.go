package serviceclient_test

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/transport/serviceclient"
)

// agent connects the pod "good" to a backend, and refuses all other pods.
type agent struct {
	url, backend string
	tunnels      atomic.Int32
}

func (a *agent) Agent(*corev1.Node) (*url.URL, http.RoundTripper, error) {
	u, err := url.Parse(a.url)
	return u, &http.Transport{}, err
}

func (a *agent) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != "/dial/default/good/8443" {
		http.NotFound(w, r)
		return
	}
	a.tunnels.Add(1)
	pod, err := net.Dial("tcp", a.backend)
	if err != nil {
		return
	}
	defer pod.Close()
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer conn.Close()
	fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\n\r\n")
	go io.Copy(conn, pod)
	io.Copy(pod, conn)
}

// fixture has the Service "hook", whose backend echoes the body. It breaks off the answer to the body "abort".
type fixture struct {
	cluster *ct.Cluster
	agent   *agent
	pool    *serviceclient.Pool
	target  serviceclient.Target
	aborted atomic.Int32
}

func newFixture(t *testing.T, pods ...string) *fixture {
	ca, err := pki.NewAuthority(time.Now())
	testkit.Must(t, err)
	pair, err := ca.Issue(pki.Subject{DNS: []string{"hook.default.svc"}}, time.Now())
	testkit.Must(t, err)
	certificate, err := tls.X509KeyPair(pair.CertPEM, pair.KeyPEM)
	testkit.Must(t, err)
	c := ct.New(t)
	f := &fixture{cluster: c, target: serviceclient.Target{CABundle: ca.CertPEM, Service: &serviceclient.Service{Namespace: "default", Name: "hook"}}}
	backend := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if string(body) == "abort" {
			f.aborted.Add(1)
			panic(http.ErrAbortHandler)
		}
		w.Write(body)
	}))
	backend.TLS = &tls.Config{Certificates: []tls.Certificate{certificate}}
	backend.EnableHTTP2 = true
	backend.StartTLS()
	t.Cleanup(backend.Close)
	f.agent = &agent{backend: backend.Listener.Addr().String()}
	node := httptest.NewServer(f.agent)
	t.Cleanup(node.Close)
	f.agent.url = node.URL
	f.pool = serviceclient.New(c.Store.View, f.agent)
	t.Cleanup(f.pool.Close)

	meta := metav1.ObjectMeta{Name: "hook", Labels: map[string]string{discoveryv1.LabelServiceName: "hook"}}
	slice := &discoveryv1.EndpointSlice{ObjectMeta: meta, AddressType: discoveryv1.AddressTypeIPv4,
		Ports: []discoveryv1.EndpointPort{{Port: ptr.To[int32](8443)}}}
	for i, name := range pods {
		if _, ok := ct.Find[*corev1.Pod](c, name); !ok {
			pod := ct.Pod(name, nil)
			pod.Spec.NodeName = "n1"
			c.Create(pod)
			ct.EditStatus(c, name, func(p *corev1.Pod) { p.Status.PodIP = fmt.Sprintf("192.0.2.%d", i+1) })
		}
		slice.Endpoints = append(slice.Endpoints, discoveryv1.Endpoint{Addresses: []string{ct.Get[*corev1.Pod](c, name).Status.PodIP},
			TargetRef: &corev1.ObjectReference{Kind: "Pod", Name: name}})
	}
	c.Create(ct.Node("n1", 10, time.Now()), slice,
		&corev1.Service{ObjectMeta: meta, Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: 443}}}})
	return f
}

func (f *fixture) post(t *testing.T, body string, idempotent bool) error {
	client, u, err := f.pool.Client(f.target)
	if err != nil {
		return err
	}
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, u.String(), strings.NewReader(body))
	testkit.Must(t, err)
	if idempotent {
		serviceclient.Idempotent(r)
	}
	response, err := client.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if echo, err := io.ReadAll(response.Body); string(echo) != body {
		t.Errorf("the echo of %q is %q, %v", body, echo, err)
	}
	return nil
}

func TestFailsOverAndSharesConnections(t *testing.T) {
	const requests = 20
	f := newFixture(t, "bad", "good", "worse")
	for range requests {
		testkit.Must(t, f.post(t, "hello", false))
	}
	if n := f.agent.tunnels.Load(); n > requests/2 {
		t.Errorf("%d connections for %d requests", n, requests)
	}
	ct.Edit(f.cluster, "hook", func(s *discoveryv1.EndpointSlice) {
		for i := range s.Endpoints {
			s.Endpoints[i].Conditions.Ready = ptr.To(false)
		}
	})
	if err := f.post(t, "hello", false); !errors.Is(err, serviceclient.ErrNoEndpoints) {
		t.Errorf("with an open connection and no ready endpoint: %v", err)
	}
}

func TestOnlyIdempotentRequestsArriveTwice(t *testing.T) {
	f := newFixture(t, "good", "good")
	testkit.Must(t, f.post(t, "hello", false))
	for idempotent, want := range map[bool]int32{false: 1, true: 2} {
		err := f.post(t, "abort", idempotent)
		if got := f.aborted.Swap(0); err == nil || got != want {
			t.Errorf("idempotent %v: arrived %d times, %v", idempotent, got, err)
		}
	}
}

func TestBadTargets(t *testing.T) {
	f := newFixture(t, "good")
	testkit.Must(t, f.post(t, "hello", false))
	other, err := pki.NewAuthority(time.Now())
	testkit.Must(t, err)
	for want, target := range map[string]serviceclient.Target{
		"unknown authority":        {Service: f.target.Service, CABundle: other.CertPEM},
		"no PEM certificate":       {Service: f.target.Service, CABundle: []byte("garbage")},
		`service "gone" not found`: {Service: &serviceclient.Service{Namespace: "default", Name: "gone"}},
		"no service port 80":       {Service: &serviceclient.Service{Namespace: "default", Name: "hook", Port: 80}},
		"not an https URL":         {URL: "http://" + f.agent.backend},
		"IP SANs":                  {URL: "https://" + f.agent.backend, CABundle: f.target.CABundle},
	} {
		f.target = target
		if err := f.post(t, "hello", false); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
