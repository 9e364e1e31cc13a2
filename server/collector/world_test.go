package collector_test

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/collector"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

var shop = nodestats.Target{Kind: "Ingress", Namespace: "shop", Name: "web", Host: "shop.test", Path: "/"}

// agent is what one node would answer.
type agent struct {
	delay time.Duration
	isOld bool
	// unreported is the traffic since the last sample.
	unreported []nodestats.Traffic
	endpoints  []nodestats.Counter
	asked      map[string]int // by path
}

// world has the nodes n1 and n2. Its time is virtual.
type world struct {
	*collector.Collector
	t       *testing.T
	cluster *ct.Cluster

	mu     sync.Mutex
	agents map[string]*agent
}

func inWorld(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, cluster: ct.New(t), agents: map[string]*agent{}}
		w.addNode("n1")
		w.addNode("n2")
		w.Collector = collector.New(t.Context(), w, w.cluster.Store.View, slog.New(slog.DiscardHandler))
		test(w)
	})
}

func (w *world) addNode(name string) {
	w.cluster.Create(ct.Node(name, 10, time.Now()))
	w.agents[name] = &agent{asked: map[string]int{}}
}

func (w *world) on(node string, change func(*agent)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change(w.agents[node])
}

func (w *world) visit(node string, target nodestats.Target, total, failed uint64) {
	w.on(node, func(a *agent) {
		a.unreported = append(a.unreported, nodestats.Traffic{Target: target, Total: total, Failed: failed})
	})
}

func (w *world) asked(node, path string) (count int) {
	w.on(node, func(a *agent) { count = a.asked[path] })
	return count
}

func (w *world) Agent(node *corev1.Node) (*url.URL, http.RoundTripper, error) {
	return &url.URL{Scheme: "https", Host: node.Name}, w, nil
}

func (w *world) RoundTrip(r *http.Request) (*http.Response, error) {
	response := httptest.NewRecorder()
	var delay time.Duration
	var answer any
	w.on(r.Host, func(a *agent) {
		a.asked[r.URL.Path]++
		delay = a.delay
		switch {
		case r.URL.Path == nodestats.SamplePath:
			answer = nodestats.Sample{Window: time.Second, Traffic: a.unreported}
			a.unreported = nil
		case r.URL.Path == nodestats.EndpointsPath:
			answer = append([]nodestats.Counter{}, a.endpoints...)
		case a.isOld:
			response.WriteHeader(http.StatusNotFound)
		default:
			answer = []nodestats.CheckResult{{Service: r.Host}}
		}
	})
	// The race detector crashes if several goroutines of a bubble run timers that are already due.
	if delay > 0 && !sleep.For(r.Context(), delay) {
		return nil, r.Context().Err()
	}
	err := json.NewEncoder(response).Encode(answer)
	return response.Result(), err
}

// sum makes a round, and returns all its traffic.
func sum(ctx context.Context, s *collector.Subscription) (all nodestats.Traffic) {
	var mu sync.Mutex
	s.Round(ctx, func(r collector.Reading) {
		mu.Lock()
		defer mu.Unlock()
		for _, t := range r.Sample.Traffic {
			all = all.Plus(t)
		}
	})
	return all
}

// follow returns the rounds of the namespace shop, one for each second.
func (w *world) follow() <-chan collector.TrafficRound {
	rounds := make(chan collector.TrafficRound, 1000)
	go w.FollowTraffic(w.t.Context(), "shop", time.Second, func(r collector.TrafficRound) { rounds <- r })
	return rounds
}
