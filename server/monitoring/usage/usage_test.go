package usage_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metricsv1beta1 "k8s.io/metrics/pkg/apis/metrics/v1beta1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/server/collector"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/monitoring/usage"
)

// world has the nodes n1, which answers, and n2, which does not, with a pod on each. It is in a bubble.
type world struct {
	*ct.Cluster
	g *usage.Gatherer
	// damage, if set, changes the answer of n1.
	damage func([]byte) []byte

	mu    sync.Mutex
	asked map[string]int // guarded by mu
}

func inWorld(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{Cluster: ct.New(t), asked: map[string]int{}}
		w.Create(ct.Node("n1", 10, time.Now()), ct.Node("n2", 10, time.Now()))
		for _, place := range []string{"1", "2"} {
			p := ct.Pod("p"+place, map[string]string{"app": "web"})
			p.Spec.NodeName = "n" + place
			w.Create(p)
		}
		w.g = usage.New(collector.New(t.Context(), w, w.Store.View, slog.New(slog.DiscardHandler)))
		test(w)
	})
}

// Agent implements collector.Agents.
func (w *world) Agent(node *corev1.Node) (*url.URL, http.RoundTripper, error) {
	return &url.URL{Scheme: "https", Host: node.Name}, w, nil
}

// RoundTrip plays the agents.
func (w *world) RoundTrip(r *http.Request) (*http.Response, error) {
	w.mu.Lock()
	w.asked[r.URL.Host]++
	w.mu.Unlock()
	if r.URL.Host != "n1" {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	if r.URL.Path != "/stats/summary" {
		return nil, errors.New(r.URL.Path)
	}
	cpu := &nodestats.CPU{Time: metav1.Now(), UsageNanoCores: ptr.To[uint64](250_000_000)}
	memory := &nodestats.Memory{WorkingSetBytes: ptr.To[uint64](64 << 20)}
	body, err := json.Marshal(nodestats.Summary{Node: nodestats.Node{CPU: cpu, Memory: memory}, Pods: []nodestats.Pod{{
		PodRef:     nodestats.PodRef{UID: ct.Get[*corev1.Pod](w.Cluster, "p1").UID},
		Containers: []nodestats.Container{{Name: "c", CPU: cpu, Memory: memory}}}}})
	if w.damage != nil {
		body = w.damage(body)
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(body))}, err
}

// requests returns how often each node has been asked. A request to n2 may still be running.
func (w *world) requests() map[string]int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.asked)
}

func TestShowsWhatAnswers(t *testing.T) {
	inWorld(t, func(w *world) {
		ctx := context.Background()
		v := w.Store.View()
		nodes := w.g.Nodes(ctx, v, "", "")
		if len(nodes) != 1 || nodes[0].GetName() != "n1" {
			t.Fatalf("nodes %v", nodes)
		}
		used := nodes[0].(*metricsv1beta1.NodeMetrics).Usage
		if used.Cpu().MilliValue() != 250 || used.Memory().Value() != 64<<20 {
			t.Errorf("usage %v", used)
		}
		pods := w.g.Pods(ctx, v, "default", "")
		if len(pods) != 1 || pods[0].GetName() != "p1" || pods[0].GetLabels()["app"] != "web" {
			t.Fatalf("pods %v", pods)
		}
		if c := pods[0].(*metricsv1beta1.PodMetrics).Containers; len(c) != 1 || c[0].Usage.Cpu().MilliValue() != 250 {
			t.Errorf("containers %v", c)
		}
		for name, want := range map[string]int{"p1": 1, "p2": 0, "p3": 0} {
			if got := w.g.Pods(ctx, v, "default", name); len(got) != want {
				t.Errorf("%s: %v", name, got)
			}
		}
	})
}

func TestADamagedAnswerIsLeftOut(t *testing.T) {
	for name, damage := range map[string]func([]byte) []byte{
		"truncated":  func(body []byte) []byte { return body[:len(body)-1] },
		"wrong type": func(body []byte) []byte { return bytes.ReplaceAll(body, []byte("250000000"), []byte("-1")) },
	} {
		inWorld(t, func(w *world) {
			w.damage = damage
			if nodes := w.g.Nodes(context.Background(), w.Store.View(), "", "n1"); len(nodes) > 0 {
				t.Errorf("%s: %v", name, nodes)
			}
		})
	}
}

// However many ask at once, and however often, each node is asked once in a while.
func TestAsksSeldom(t *testing.T) {
	inWorld(t, func(w *world) {
		ask := func() {
			var wg sync.WaitGroup
			for range 20 {
				wg.Go(func() { w.g.Nodes(context.Background(), w.Store.View(), "", "") })
			}
			wg.Wait()
		}
		ask()
		ask()
		if w.requests()["n1"] != 1 || w.requests()["n2"] != 1 {
			t.Fatalf("asked %v", w.requests())
		}
		time.Sleep(time.Minute)
		ask()
		if w.requests()["n1"] != 2 || w.requests()["n2"] != 2 {
			t.Fatalf("asked %v", w.requests())
		}
	})
}

// In the background nothing is asked for unless somebody needs it.
func TestFollowsWhileThereIsNeed(t *testing.T) {
	inWorld(t, func(w *world) {
		ctx, cancel := context.WithCancel(context.Background())
		var wg sync.WaitGroup
		wg.Go(func() { w.g.Follow(ctx, w.Store.View, "horizontalpodautoscalers.autoscaling") })
		defer wg.Wait()
		defer cancel()
		time.Sleep(time.Minute)
		pod := ct.Get[*corev1.Pod](w.Cluster, "p1")
		if len(w.requests()) > 0 || w.g.Known(pod) != nil {
			t.Fatalf("asked %v", w.requests())
		}
		w.Create(&autoscalingv2.HorizontalPodAutoscaler{ObjectMeta: metav1.ObjectMeta{Name: "web"},
			Spec: autoscalingv2.HorizontalPodAutoscalerSpec{MaxReplicas: 2, ScaleTargetRef: autoscalingv2.CrossVersionObjectReference{
				APIVersion: "apps/v1", Kind: "Deployment", Name: "web"}}})
		<-w.g.Changed()
		if w.g.Known(pod) == nil {
			t.Fatal("nothing is known")
		}
	})
}
