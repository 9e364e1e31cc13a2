package recorder_test

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/agent/recorder"
	"github.com/holt-project/holt/internal/client"
)

// store keeps the counts of Events by their paths.
type store struct {
	mu     sync.Mutex
	counts map[string]int32
	writes int
	err    error // of every write
}

func (s *store) Do(_ context.Context, r client.Request, _ any) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writes++
	switch e, create := r.Body.(*corev1.Event); {
	case s.err != nil:
		return s.err
	case create:
		s.counts[r.Path+"/"+e.Name] = e.Count
	case s.counts[r.Path] == 0:
		return apierrors.NewNotFound(corev1.Resource("events"), r.Path)
	default:
		s.counts[r.Path] = r.Body.(map[string]any)["count"].(int32)
	}
	return nil
}

func TestRepeatedEventsAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := &store{counts: map[string]int32{}}
		r := recorder.New(api, "node", slog.New(slog.DiscardHandler))
		go r.Run(t.Context())
		// hour records an event each second, checks the stored Events, and lets them expire.
		hour := func(message func(int) string, want ...int32) {
			t.Helper()
			for i := range 3600 {
				r.Record(corev1.ObjectReference{Name: "p", UID: "1"}, "Warning", "Unhealthy", message(i))
				time.Sleep(time.Second)
			}
			time.Sleep(time.Hour)
			api.mu.Lock()
			defer api.mu.Unlock()
			if got := slices.Sorted(maps.Values(api.counts)); !slices.Equal(got, want) || api.writes > 25*len(want) {
				t.Errorf("counts %v after %d writes, want %v", got, api.writes, want)
			}
			clear(api.counts)
			api.writes = 0
		}
		same := func(int) string { return "refused" }
		hour(same, 3600)
		hour(same, 7200)
		hour(func(i int) string { return strconv.Itoa(i % 100) }, append(slices.Repeat([]int32{36}, 16), 3600-16*36)...)
	})
}

func TestAnEventOutlastsAnOutage(t *testing.T) {
	for _, c := range []struct {
		err    error
		outage time.Duration
		want   int
	}{
		{context.DeadlineExceeded, 10 * time.Minute, 1},
		{apierrors.NewServiceUnavailable("no leader"), time.Minute, 1},
		{context.DeadlineExceeded, 2 * time.Hour, 0},
		{apierrors.NewBadRequest("never"), time.Minute, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			api := &store{counts: map[string]int32{}, err: c.err}
			r := recorder.New(api, "node", slog.New(slog.DiscardHandler))
			go r.Run(t.Context())
			r.Record(corev1.ObjectReference{Name: "p", UID: "1"}, "Warning", "Fenced", "killed")
			time.Sleep(c.outage)
			api.mu.Lock()
			api.err = nil
			api.mu.Unlock()
			time.Sleep(time.Minute)
			api.mu.Lock()
			defer api.mu.Unlock()
			if len(api.counts) != c.want {
				t.Errorf("%v for %s: stored %v, want %d", c.err, c.outage, api.counts, c.want)
			}
		})
	}
}
