package series_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/collector"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/monitoring/history/series"
	"github.com/holt-project/holt/server/monitoring/history/series/table"
)

const (
	app   = "app/default/statefulset/web"
	site  = "site/default/a.test"
	route = "route/default/a.test/ingress/web//api"
)

var (
	administrator = auth.User{Name: "admin", Groups: []string{auth.AdminGroup}, Trusted: true}
	ofRoute       = nodestats.Target{Kind: "Ingress", Namespace: "default", Name: "web", Host: "a.test", Path: "/api"}
)

// world has the nodes n1 and n2, each with a pod of one app. Its time is virtual, and begins at midnight.
type world struct {
	*ct.Cluster
	t *testing.T

	mu          sync.Mutex                   // pass releases it for the agents
	samples     map[string]*nodestats.Sample // a node without a sample hangs
	asked, open int
	mostOpen    int
}

func inWorld(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{Cluster: ct.New(t), t: t, samples: map[string]*nodestats.Sample{}}
		web := metav1.ObjectMeta{Namespace: "default", Name: "web"}
		w.Put(&networkingv1.Ingress{ObjectMeta: web})
		w.Put(&corev1.Service{ObjectMeta: web, Spec: corev1.ServiceSpec{ClusterIP: "10.0.0.9", ClusterIPs: []string{"10.0.0.9"}}})
		for _, node := range []string{"n1", "n2"} {
			w.addNode(node)
			w.samples[node].Traffic = []nodestats.Traffic{{Target: ofRoute, Total: 60}}
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		test(w)
	})
}

func (w *world) addNode(name string) {
	pod := ct.Pod("on-"+name, nil)
	pod.Namespace = "default"
	pod.Spec.NodeName = name
	pod.Status.Phase = corev1.PodRunning
	pod.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "StatefulSet", Name: "web", UID: "u", Controller: new(true)}}
	w.Put(ct.Node(name, 10, time.Now()))
	w.Put(pod)
	use := nodestats.Use{NanoCores: new(uint64(5e8)), Memory: new(uint64(100))}
	w.samples[name] = &nodestats.Sample{Node: use, Disk: new(uint64(7)), Pods: map[string]nodestats.Use{"default/" + pod.Name: use}, Window: time.Minute}
}

func (w *world) pass(d time.Duration) {
	w.mu.Unlock()
	defer w.mu.Lock()
	time.Sleep(d)
	synctest.Wait()
}

type transport func(http.ResponseWriter, *http.Request)

func (serve transport) RoundTrip(r *http.Request) (*http.Response, error) {
	answer := httptest.NewRecorder()
	serve(answer, r)
	return answer.Result(), nil
}

func (w *world) Agent(node *corev1.Node) (*url.URL, http.RoundTripper, error) {
	return &url.URL{Scheme: "https", Host: node.Name}, transport(w.serveAgent), nil
}

func (w *world) serveAgent(out http.ResponseWriter, r *http.Request) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.asked++
	switch sample := w.samples[r.Host]; {
	case sample == nil:
		w.open++
		w.mostOpen = max(w.mostOpen, w.open)
		w.mu.Unlock()
		<-r.Context().Done()
		w.mu.Lock()
		w.open--
	default:
		_ = json.NewEncoder(out).Encode(sample)
	}
}

// Authorize takes a user's groups as its rights.
func (w *world) Authorize(_ context.Context, a auth.Attributes) (bool, string) {
	return a.User.Trusted || a.User.In(fmt.Sprintf("%s %s/%s/%s", a.Verb, a.Resource, a.Namespace, a.Name)), ""
}

type server struct {
	*series.History
	w    *world
	cfg  series.Config
	log  strings.Builder
	stop func()
}

// start runs a server, whose first round is over when start returns.
func (w *world) start(changes ...func(*series.Config)) *server {
	ring, err := encryption.NewRing(time.Now())
	testkit.Must(w.t, err)
	s := &server{w: w}
	s.cfg = series.Config{File: filepath.Join(w.t.TempDir(), "history", "metrics"), Keys: encryption.NewHolder(ring).Ring, View: w.Store.View,
		Authz: w, Peers: func() []string { return nil }, Now: time.Now, Log: slog.New(slog.NewTextHandler(&s.log, nil))}
	for _, change := range changes {
		change(&s.cfg)
	}
	s.run()
	return s
}

func (s *server) run() {
	ctx, cancel := context.WithCancel(s.w.t.Context())
	s.cfg.Collector = collector.New(ctx, s.w, s.w.Store.View, s.cfg.Log)
	s.History = series.New(s.cfg)
	var running sync.WaitGroup
	running.Go(func() { s.Run(ctx) })
	s.stop = func() {
		cancel()
		running.Wait()
	}
	s.w.t.Cleanup(s.stop)
	s.w.pass(0)
}

func (s *server) file() []byte {
	data, _ := os.ReadFile(s.cfg.File)
	return data
}

func get(serve func(http.ResponseWriter, *http.Request, auth.User), user auth.User, query string) *httptest.ResponseRecorder {
	answer := httptest.NewRecorder()
	serve(answer, httptest.NewRequest(http.MethodGet, "/?"+query, nil), user)
	return answer
}

func (s *server) charts(user auth.User, over string, subjects ...string) (c series.Charts) {
	answer := get(s.Serve, user, url.Values{"range": {over}, "subject": subjects}.Encode())
	testkit.Must(s.w.t, json.Unmarshal(answer.Body.Bytes(), &c))
	return c
}

// expect compares the end of a series, and of its maxima after a "|". A gap is NaN.
func (s *server) expect(over, subject, metric, want string) {
	s.w.t.Helper()
	all := s.charts(administrator, over, subject).Series
	got := "no series"
	if i := slices.IndexFunc(all, func(s table.Series) bool { return s.Metric == metric }); i >= 0 {
		means, _, _ := strings.Cut(want, "|")
		tail := func(v []table.Value) string {
			return strings.Trim(fmt.Sprintf("%.4g", v[len(v)-len(strings.Fields(means)):]), "[]")
		}
		got = tail(all[i].Values)
		if all[i].Max != nil {
			got += " | " + tail(all[i].Max)
		}
	}
	if got != want {
		s.w.t.Errorf("%s of %s: got %s, want %s", metric, subject, got, want)
	}
}

func (w *world) check(holds bool, what string, got any) {
	w.t.Helper()
	if !holds {
		w.t.Errorf("want %s; got %v", what, got)
	}
}
