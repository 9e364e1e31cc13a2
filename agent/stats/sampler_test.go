package stats_test

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/stats"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/testkit"
)

func sampleOf(t *testing.T, s *stats.Sampler, reader string) (sample nodestats.Sample) {
	w := httptest.NewRecorder()
	s.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/?reader="+reader, nil))
	testkit.Must(t, json.Unmarshal(w.Body.Bytes(), &sample))
	return sample
}

func TestSamplesHaveTheTrafficSinceTheReadersLastRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var counter nodestats.Counter
		var failure error
		s := stats.NewSampler(func() *nodestats.Summary { return &nodestats.Summary{} },
			func() ([]nodestats.Counter, error) { return []nodestats.Counter{counter}, failure }, slog.New(slog.DiscardHandler))
		expect := func(reader string, id, total uint64, want string) {
			t.Helper()
			time.Sleep(time.Second)
			counter.ID = id
			counter.Total = total
			counter.Failed = total / 10
			counter.Latency[3] = total
			sample := sampleOf(t, s, reader)
			got := fmt.Sprint(sample.Window, sample.Started)
			for _, c := range sample.Traffic {
				got += fmt.Sprint(": ", c.Total, c.Failed, c.Latency[3], c.Reset)
			}
			if got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		expect("a", 1, 0, "1s true")
		expect("a", 1, 10, "1s false: 10 1 10 false")
		expect("b", 1, 20, "3s true: 20 2 20 false")
		expect("a", 1, 50, "2s false: 40 4 40 false")
		expect("a&idle=true", 1, 50, "1s false: 0 0 0 false")
		expect("a", 2, 90, "1s false: 0 0 0 true")
		expect("a", 2, 80, "1s false: 0 0 0 true")
		failure = os.ErrDeadlineExceeded
		expect("a", 0, 0, "0s false")
		failure = nil
		expect("a", 2, 100, "2s false: 20 2 20 false")
		time.Sleep(time.Hour)
		expect("a", 2, 9000, "0s false")
		expect("a", 2, 9010, "1s false: 10 1 10 false")
		for i := range 32 { // as many readers as the sampler remembers
			expect(fmt.Sprint(i), 2, 9010, "0s false")
		}
		expect("a", 2, 9020, "0s false")
	})
}

func TestSamplesAverageTheCPUOverTheirWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cpu := func(seconds uint64) *nodestats.CPU {
			return &nodestats.CPU{Time: metav1.Now(), UsageCoreNanoSeconds: new(seconds * 1e9), UsageNanoCores: new(uint64(2e9))}
		}
		pod := func(name string, age time.Duration, seconds uint64) nodestats.Pod {
			return nodestats.Pod{PodRef: nodestats.PodRef{Name: name, UID: types.UID(name)}, StartTime: metav1.NewTime(time.Now().Add(-age)), CPU: cpu(seconds)}
		}
		summary := &nodestats.Summary{Node: nodestats.Node{CPU: cpu(0)}, Pods: []nodestats.Pod{pod("steady", time.Hour, 900), pod("reset", time.Hour, 900)}}
		s := stats.NewSampler(func() *nodestats.Summary { return summary }, func() ([]nodestats.Counter, error) { return nil, nil }, slog.Default())
		sampleOf(t, s, "a")
		time.Sleep(time.Minute)
		summary.Pods = []nodestats.Pod{pod("steady", time.Hour, 930), pod("reset", time.Hour, 1), pod("new", 3*time.Second, 6), pod("missed", time.Hour, 7200)}
		sample := sampleOf(t, s, "a")
		for name, want := range map[string]uint64{"/steady": 5e8, "/reset": 2e9, "/new": 1e8, "/missed": 2e9} {
			if got := *sample.Pods[name].NanoCores; got != want {
				t.Errorf("%s: got %d, want %d", name, got, want)
			}
		}
	})
}
