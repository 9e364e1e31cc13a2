package namespace

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holt-project/holt/cli/volume"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/testkit"
)

func TestCommandsExplainAServerWithoutRecoveryPoints(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch {
		case strings.HasSuffix(r.URL.Path, "/selfsubjectaccessreviews"):
			fmt.Fprint(w, `{"status": {"allowed": true}}`)
		case r.URL.Path == "/api/v1/namespaces/shop":
			fmt.Fprint(w, `{"metadata": {"name": "shop"}}`)
		default:
			w.WriteHeader(http.StatusNotFound)
			fmt.Fprint(w, `{"kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": "NotFound", "code": 404}`)
		}
	}))
	t.Cleanup(server.Close)
	api, err := client.New([]string{server.URL}, server.Client().Transport.(*http.Transport).TLSClientConfig, "test")
	testkit.Must(t, err)
	c := Cluster{API: api, Note: func(string) {}}
	_, backupErr := c.TakePoint(t.Context(), "shop", "")
	_, listErr := c.Points(t.Context(), "shop")
	for command, err := range map[string]error{
		"backup":  backupErr,
		"backups": listErr,
		"forget":  volume.Cluster{API: api}.ForgetPoints(t.Context(), "shop"),
		"restore": c.Restore(t.Context(), Restore{Namespace: "shop", Out: io.Discard}),
	} {
		if !strings.Contains(fmt.Sprint(err), "too old") {
			t.Errorf("%s: got %v", command, err)
		}
	}
}
