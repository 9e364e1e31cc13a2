package sleepwake_test

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/sleepwake"
)

func TestOnlyASurgeIsPassedOn(t *testing.T) {
	c := ct.New(t)
	waker := sleepwake.NewWaker(c.Store.View, c.Writer)
	var surges []string
	waker.OnSurge = func(namespace string) { surges = append(surges, namespace) }
	for _, body := range []string{`{"namespace": "calm", "service": "web"}`, `{"namespace": "busy", "service": "web", "surge": true}`} {
		response := httptest.NewRecorder()
		waker.ServeHTTP(response, httptest.NewRequest(http.MethodPost, appsleep.WakePath, strings.NewReader(body)))
		if response.Code != http.StatusOK {
			t.Errorf("%s got the status %d", body, response.Code)
		}
	}
	if !slices.Equal(surges, []string{"busy"}) {
		t.Errorf("surges in %v, want one in busy", surges)
	}
}
