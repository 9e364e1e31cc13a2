package stats_test

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/holt-project/holt/agent/stats"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

func TestTheChecksOfANamespaceAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		handler := stats.Check(func(check nodestats.Check) ([]nodestats.CheckResult, error) {
			if check.Namespace == "slow" {
				<-release
			}
			return nil, nil
		}, slog.New(slog.DiscardHandler))
		post := func(body string) *httptest.ResponseRecorder {
			w := httptest.NewRecorder()
			handler(w, httptest.NewRequest(http.MethodPost, nodestats.CheckPath, strings.NewReader(body)))
			return w
		}
		expect := func(body string, status int) {
			t.Helper()
			w := post(body)
			if w.Code != status || status == http.StatusOK && w.Body.String() != "[]\n" {
				t.Errorf("%s got %d %q, want %d", body, w.Code, w.Body, status)
			}
		}
		const slow = `{"namespace": "slow"}`
		for range 100 {
			go post(slow)
		}
		synctest.Wait()
		expect(slow, http.StatusTooManyRequests)
		expect(`{"namespace": "other"}`, http.StatusOK)
		expect(`{}`, http.StatusBadRequest)
		expect(`{"namespace": "other", "pods": ["a name"]}`, http.StatusBadRequest)
		close(release)
		synctest.Wait()
		expect(slow, http.StatusOK)
	})
}
