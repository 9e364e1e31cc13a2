package waker

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
)

type apiFunc func(context.Context, client.Request) error

func (f apiFunc) Do(ctx context.Context, r client.Request, _ any) error { return f(ctx, r) }

func newWaker(t *testing.T, api apiFunc) *Waker {
	feed := servicefeed.New()
	for name, mark := range map[string]appsleep.Mark{"a": appsleep.MarkAsleep(1), "b": appsleep.MarkAsleep(2), "awake": appsleep.MarkAwake} {
		labels := map[string]string{discoveryv1.LabelServiceName: name, appsleep.Label: string(mark)}
		feed.SetSlice(nil, &discoveryv1.EndpointSlice{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name, Labels: labels}})
	}
	return New(t.Context(), api, feed, slog.New(slog.DiscardHandler))
}

func TestEachSleepingServiceGetsOneRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sent := make(chan client.Request, 10)
		w := newWaker(t, func(_ context.Context, r client.Request) error {
			sent <- r
			return nil
		})
		for _, service := range []string{"a", "a", "awake", "unknown", "b", "a"} {
			w.Wake(appsleep.WakeRequest{Namespace: "shop", Service: service})
			synctest.Wait()
		}
		if len(sent) != 2 {
			t.Fatalf("%d requests were sent, want 2", len(sent))
		}
		for _, service := range []string{"a", "b"} {
			want := appsleep.WakeRequest{Namespace: "shop", Service: service}
			if r := <-sent; r.Path != appsleep.WakePath || r.Body != want {
				t.Errorf("got %+v, want a request for %s", r, service)
			}
		}
	})
}

func TestThePauseBetweenRequests(t *testing.T) {
	for pause, answer := range map[time.Duration]func(context.Context) error{
		settleTime:   func(context.Context) error { return nil },
		failurePause: func(context.Context) error { return errors.New("no leader") },
		requestTimeout + failurePause: func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			var count atomic.Int32
			w := newWaker(t, func(ctx context.Context, _ client.Request) error {
				count.Add(1)
				return answer(ctx)
			})
			wakeAfter := func(delay time.Duration, want int32) {
				time.Sleep(delay)
				w.Wake(appsleep.WakeRequest{Namespace: "shop", Service: "a"})
				synctest.Wait()
				if got := count.Load(); got != want {
					t.Errorf("with a pause of %v, %d requests were sent, want %d", pause, got, want)
				}
			}
			wakeAfter(0, 1)
			wakeAfter(pause-time.Millisecond, 1)
			wakeAfter(2*time.Millisecond, 2)
		})
	}
}

func TestSurgesAreReportedTwiceASecondForEachNamespace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var count atomic.Int32
		w := newWaker(t, func(context.Context, client.Request) error {
			count.Add(1)
			return nil
		})
		for range 95 {
			w.Wake(appsleep.WakeRequest{Namespace: "shop", Service: "awake", Surge: true})
			w.Wake(appsleep.WakeRequest{Namespace: "shop", Service: "b", Surge: true})
			w.Wake(appsleep.WakeRequest{Namespace: "unknown", Service: "awake", Surge: true})
			time.Sleep(10 * time.Millisecond)
		}
		if got := count.Load(); got != 2 {
			t.Errorf("%d surges were reported, want 2", got)
		}
		w.Wake(appsleep.WakeRequest{Namespace: "shop", Service: "b"})
		synctest.Wait()
		if count.Load() != 3 {
			t.Error("the report of a surge has held up a wake")
		}
	})
}
