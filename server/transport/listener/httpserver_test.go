package listener

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

func TestSendingClientsAwayWaitsForWritesOnly(t *testing.T) {
	for name, c := range map[string]struct {
		method      string
		takes, want time.Duration
	}{
		"a quick write":   {http.MethodPost, time.Millisecond, goAwayPeriod},
		"a slow write":    {http.MethodPost, 2 * time.Second, 2 * time.Second},
		"a stalled write": {http.MethodPost, time.Minute, goAwayPeriod + lastWritesWait},
		"a watch":         {http.MethodGet, time.Minute, goAwayPeriod},
	} {
		synctest.Test(t, func(t *testing.T) {
			handler := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
				select {
				case <-time.After(c.takes):
				case <-t.Context().Done():
				}
			})
			server := NewHTTPServer(handler, slog.New(slog.DiscardHandler))
			defer server.CancelRequests()
			go server.standard.Handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(c.method, "/", nil))
			began := time.Now()
			server.SendClientsAway()
			if took := time.Since(began); took != c.want {
				t.Errorf("with %s, it took %s, want %s", name, took, c.want)
			}
		})
	}
}
