package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/testkit"
)

func TestAWatchResumesAfterItsLastEventAndReportsAnError(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, map[string]string{
			"":  `{"type": "ADDED", "object": {"metadata": {"resourceVersion": "7"}, "status": {"phase": "Pending"}}}`,
			"7": `{"type": "MODIFIED", "object": {"metadata": {"resourceVersion": "8"}, "status": {"phase": "Running"}}}`,
			"8": `{"type": "ERROR", "object": {"status": "Failure", "message": "too old"}}`,
		}[r.URL.Query().Get("resourceVersion")])
	}))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	api, err := client.New([]string{server.URL}, server.Client().Transport.(*http.Transport).TLSClientConfig, "test")
	testkit.Must(t, err)
	watch, err := openWatch(t.Context(), api, harness.PodsKind, url.Values{})
	testkit.Must(t, err)
	defer watch.close()
	testkit.Must(t, watch.await(t.Context(), running))
	if err := watch.await(t.Context(), deleted); err == nil || !strings.Contains(err.Error(), "too old") {
		t.Errorf("the error is %v", err)
	}
}
