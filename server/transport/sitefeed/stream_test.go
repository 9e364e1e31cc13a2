package sitefeed_test

import (
	"context"
	"log/slog"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/internal/sites/ingress/ingresstest"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

type recorder struct{ *httptest.ResponseRecorder }

func (recorder) SetWriteDeadline(time.Time) error { return nil }

func TestAFeedWorksOnlyForStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var selections atomic.Int64
		counter := sitefeed.Source{Resources: []string{ingress.Resource}, Select: func(fsm.View, sitefeed.Add) { selections.Add(1) }}
		c := newFixture(t)
		feed := sitefeed.New(c.Store, func(context.Context) error { return nil }, []sitefeed.Source{counter, sitefeed.IngressSource()},
			slog.New(slog.DiscardHandler))
		go feed.Run(t.Context())
		create := func(name string) {
			time.Sleep(time.Second)
			c.Put(ingresstest.New(name, "class holt", "default a"))
			time.Sleep(time.Second)
		}
		create("before")
		if selections.Load() != 1 {
			t.Errorf("%d selections without a stream, want only the first", selections.Load())
		}
		go create("during")
		stream := recorder{httptest.NewRecorder()}
		feed.Serve(stream, httptest.NewRequest("GET", "/", nil), "node")
		if got := stream.Body.String(); !strings.Contains(got, `"before"`) || !strings.Contains(got, `"during"`) {
			t.Errorf("the stream has %s", got)
		}
	})
}
