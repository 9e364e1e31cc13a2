package sites

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/agent/silence"
	"github.com/holt-project/holt/agent/sites/siteprocess"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/ingress"
)

const (
	patience = time.Minute
	nodeAddr = "192.0.2.1"
)

// fixture runs Sites with real HTTP on loopback. It stands in for the servers, the resolver and the pod network, so no
// connection leaves loopback.
type fixture struct {
	t        testing.TB
	sites    *Sites
	services *servicefeed.Feed
	stop     func()
	batches  *io.PipeWriter
	stream   *io.PipeReader
	revision uint64
	// A backend signals arrived for the path /slow, and answers after release.
	arrived, release chan struct{}
	child            atomic.Pointer[siteprocess.Child] // the last one
	cannotStart      atomic.Bool

	mu       sync.Mutex
	backends map[string]string // from a pod's address to loopback
	ports    map[uint16]string // from a site's port to loopback
	node     *corev1.Node
}

func newFixture(t testing.TB, change ...func(*Config)) *fixture {
	f := &fixture{t: t, services: servicefeed.New(), backends: map[string]string{}, ports: map[uint16]string{}, node: &corev1.Node{},
		arrived: make(chan struct{}, 1), release: make(chan struct{})}
	t.Setenv("NOTIFY_SOCKET", "")
	f.stream, f.batches = io.Pipe()
	cfg := Config{NodeName: "n1", API: f, Services: f.services, Node: f.currentNode, Pods: func() []*corev1.Pod { return nil },
		TuneMemory: func(context.Context) {}, Launch: f.launch, Permits: func(netip.AddrPort) bool { return true },
		Silence: silence.New(silence.Config{}), Guard: testGuard(), Listen: f.listen, Dial: f.dial, Warn: func(string, string) {}, Log: slog.New(slog.DiscardHandler)}
	for _, c := range change {
		c(&cfg)
	}
	f.sites = New(cfg)
	for _, name := range []string{"default/a", "default/b", "default/c", "other/a"} {
		f.addService(name)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { f.sites.Run(ctx) })
	f.stop = func() {
		cancel()
		f.batches.Close()
		wg.Wait()
	}
	t.Cleanup(f.stop)
	return f
}

// testGuard resolves ADDRESS.test to ADDRESS.
func testGuard() Guard {
	return Guard{IsPod: netip.MustParsePrefix("10.42.0.0/16").Contains, IsService: netip.MustParsePrefix("10.43.0.0/16").Contains,
		IsNode: func(a netip.Addr) bool { return a.String() == nodeAddr },
		Lookup: func(_ context.Context, _, host string) ([]netip.Addr, error) {
			addr, err := netip.ParseAddr(strings.TrimSuffix(host, ".test"))
			return []netip.Addr{addr}, err
		}}
}

func (f *fixture) Stream(context.Context, client.Request) (io.ReadCloser, error) {
	return f.stream, nil
}

func (f *fixture) Do(_ context.Context, r client.Request, _ any) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	patch, _ := json.Marshal(r.Body)
	f.node = &corev1.Node{}
	return json.Unmarshal(patch, f.node)
}

func (f *fixture) currentNode() *corev1.Node {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.node
}

// launch runs the child's code in this process, where it can use the fixture's network. Kill cuts its socket.
func (f *fixture) launch(files siteprocess.Files) (siteprocess.Child, error) {
	if f.cannotStart.Load() {
		return siteprocess.Child{}, errors.Join(errors.New("no start"), files.Close())
	}
	control, err := net.FileConn(files.Control)
	if err != nil {
		return siteprocess.Child{}, err
	}
	ended := make(chan error, 1)
	go func() {
		ended <- siteprocess.Serve(context.Background(), files, siteprocess.Options{Node: "n1", Dial: f.dial})
		control.Close()
		files.Close()
	}()
	child := siteprocess.Child{PID: os.Getpid(), Wait: func() error { return <-ended }, Kill: func() {
		control.(*net.UnixConn).CloseRead()
	}}
	f.child.Store(&child)
	return child, nil
}

func (f *fixture) listen(port uint16) (net.Listener, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	f.ports[port] = l.Addr().String()
	return l, nil
}

func (f *fixture) dial(ctx context.Context, network, address string) (net.Conn, error) {
	f.mu.Lock()
	target := f.backends[address]
	f.mu.Unlock()
	if target == "" {
		return nil, fmt.Errorf("no backend has the address %s", address)
	}
	return new(net.Dialer).DialContext(ctx, network, target)
}

// addBackend starts a server that answers with its name and the request's target. It also returns the request's headers.
func (f *fixture) addBackend(name, address string, start func(http.Handler) *httptest.Server) {
	server := start(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for key, values := range r.Header {
			w.Header()["Got-"+key] = values
		}
		w.Header().Set("Got-Host", r.Host)
		switch {
		case r.URL.Path == "/slow":
			f.arrived <- struct{}{}
			select {
			case <-f.release:
			case <-r.Context().Done():
			}
		case r.URL.Path == "/check" && r.Header.Get("Cookie") != "session=1":
			w.WriteHeader(http.StatusUnauthorized)
		}
		fmt.Fprint(w, name, " ", r.RequestURI)
	}))
	f.t.Cleanup(server.Close)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.backends[address] = server.Listener.Addr().String()
}

func (f *fixture) addService(key string) {
	ip := fmt.Sprint("10.42.0.", len(f.backends)+1)
	f.addBackend(strings.TrimPrefix(key, "default/"), ip+":8080", httptest.NewServer)
	f.setEndpoints(key, discoveryv1.Endpoint{Addresses: []string{ip}})
}

func (f *fixture) setEndpoints(key string, endpoints ...discoveryv1.Endpoint) {
	namespace, name, _ := strings.Cut(key, "/")
	meta := metav1.ObjectMeta{Namespace: namespace, Name: name, Labels: map[string]string{discoveryv1.LabelServiceName: name}}
	slice := &discoveryv1.EndpointSlice{ObjectMeta: meta, Endpoints: endpoints,
		Ports: []discoveryv1.EndpointPort{{Name: ptr.To("web"), Port: ptr.To[int32](8080)}}}
	f.services.SetService(nil, &corev1.Service{ObjectMeta: meta, Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{{Name: "web", Port: 80}}}})
	f.services.SetSlice(slice, slice)
}

// apply replaces all objects, and returns once they are in force. Earlier objects are older.
func (f *fixture) apply(objects ...metav1.Object) {
	f.t.Helper()
	f.send(true, objects...)
}

func (f *fixture) send(replace bool, objects ...metav1.Object) {
	f.t.Helper()
	var lines []feed.Line
	for i, o := range objects {
		resource := "secrets"
		switch o.(type) {
		case *networkingv1.Ingress:
			resource = ingress.Resource
		case *corev1.ConfigMap:
			resource = "configmaps"
		case *corev1.Service:
			resource = "services"
		}
		o.SetCreationTimestamp(metav1.Unix(int64(i+1), 0))
		raw, _ := json.Marshal(o)
		lines = append(lines, feed.Line{Resource: resource, Namespace: o.GetNamespace(), Name: o.GetName(), Object: raw})
	}
	f.revision++
	for _, l := range append(lines, feed.Line{Commit: &feed.Commit{Revision: f.revision, Replace: replace}}) {
		if err := json.NewEncoder(f.batches).Encode(l); err != nil {
			f.t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(f.t.Context(), patience)
	defer cancel()
	w := httptest.NewRecorder()
	f.sites.AwaitRevision(w, httptest.NewRequestWithContext(ctx, "GET", fmt.Sprint("/?revision=", f.revision), nil))
	if w.Code != http.StatusOK {
		f.t.Fatal(w.Body)
	}
}

// ask sends "URL NAME:VALUE..." and returns lines: "STATUS BODY", the headers, and "certificate NAME".
// The name "body" sends a body, and "+" in a value is a space.
func (f *fixture) ask(request string, certificates ...tls.Certificate) string {
	words := strings.Fields(request)
	if !strings.Contains(words[0], "://") {
		words[0] = "http://" + words[0]
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	req, _ := http.NewRequestWithContext(ctx, "GET", words[0], nil)
	for _, word := range words[1:] {
		switch name, value, _ := strings.Cut(word, ":"); name {
		case "body":
			req.Method = "POST"
			req.Body = io.NopCloser(strings.NewReader(value))
			req.ContentLength = int64(len(value))
		case "Host":
			req.Host = value
		default:
			req.Header.Set(name, strings.ReplaceAll(value, "+", " "))
		}
	}
	f.mu.Lock()
	target := f.ports[map[string]uint16{"http": 80, "https": 443}[req.URL.Scheme]]
	f.mu.Unlock()
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true, Certificates: certificates},
		DialContext: func(context.Context, string, string) (net.Conn, error) { return net.Dial("tcp", target) }}
	defer transport.CloseIdleConnections()
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return "\nerror " + err.Error()
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	var text strings.Builder
	fmt.Fprintf(&text, "\n%d %s\n", resp.StatusCode, body)
	_ = resp.Header.Write(&text)
	if resp.TLS != nil {
		fmt.Fprintln(&text, "certificate", resp.TLS.PeerCertificates[0].Subject.CommonName)
	}
	return strings.ReplaceAll(text.String(), "\r", "")
}

// mismatch checks "REQUEST -> WANT; WANT", where each WANT is the first words of a line, and "!" negates it.
func (f *fixture) mismatch(check string, certificates ...tls.Certificate) string {
	request, wants, _ := strings.Cut(check, " -> ")
	got := f.ask(request, certificates...)
	for want := range strings.SplitSeq(wants, "; ") {
		want, absent := strings.CutPrefix(want, "!")
		if (strings.Contains(got, "\n"+want+" ") || strings.Contains(got, "\n"+want+"\n")) == absent {
			return check + ", but got:" + got
		}
	}
	return ""
}

func (f *fixture) expect(checks ...string) {
	f.t.Helper()
	for _, check := range checks {
		if m := f.mismatch(check); m != "" {
			f.t.Error(m)
		}
	}
}

// await waits until problem returns "".
func (f *fixture) await(problem func() string) {
	f.t.Helper()
	tick := time.Tick(2 * time.Millisecond)
	deadline := time.Now().Add(patience)
	for p := problem(); p != ""; p = problem() {
		if (<-tick).After(deadline) {
			f.t.Fatal(p)
		}
	}
}

func (f *fixture) awaitAnswer(check string) {
	f.t.Helper()
	f.await(func() string { return f.mismatch(check) })
}

// awaitReport waits for a part of the report. The report is quoted with <>.
func (f *fixture) awaitReport(part string) {
	f.t.Helper()
	f.await(func() string {
		if got := "<" + feed.ReportOf(f.currentNode()).String() + ">"; !strings.Contains(got, part) {
			return "the report is " + got + ", want " + part
		}
		return ""
	})
}
