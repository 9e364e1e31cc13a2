package volume

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/testkit"
)

func TestAForbiddenPointStopsOnlyAUserWhoLacksTheRight(t *testing.T) {
	for _, hasRight := range []bool{true, false} {
		server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			if strings.HasSuffix(r.URL.Path, "/"+accessReviews.Resource) {
				fmt.Fprintf(w, `{"status": {"allowed": %t}}`, hasRight)
				return
			}
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprint(w, `{"kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": "Forbidden", "code": 403}`)
		}))
		t.Cleanup(server.Close)
		api, err := client.New([]string{server.URL}, server.Client().Transport.(*http.Transport).TLSClientConfig, "test")
		testkit.Must(t, err)
		cluster := Cluster{API: api, Note: func(string) {}}
		if _, err := new(Safeguard).Take(t.Context(), cluster, "shop", ""); (err == nil) != hasRight {
			t.Errorf("hasRight is %t, and the error is %v", hasRight, err)
		}
		if _, err := new(Safeguard).Take(t.Context(), cluster, "kube-system", ""); err != nil {
			t.Errorf("in a system namespace: %v", err)
		}
	}
}
