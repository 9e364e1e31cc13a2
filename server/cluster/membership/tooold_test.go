package membership_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/compat"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/auth"
)

func TestAnApplicantThatIsTooOldGetsNoCertificate(t *testing.T) {
	w := newWorld(t)
	csr, _, err := pki.NewRequest()
	testkit.Must(t, err)
	// This is all that v0.1.0 and v0.2.0 send.
	body, err := json.Marshal(join.Request{TokenID: w.agent.ID, Secret: w.agent.Secret, Role: pki.RoleAgent, Name: "n1", Address: "192.0.2.9", CSR: csr})
	testkit.Must(t, err)
	out := httptest.NewRecorder()
	w.handler.Join(out, httptest.NewRequest(http.MethodPost, join.PathJoin, bytes.NewReader(body)))
	if out.Code != http.StatusConflict || !strings.Contains(out.Body.String(), compat.Advice) {
		t.Errorf("got %d %s", out.Code, out.Body)
	}
}

func TestThisBuildDoesNotJoinAServerThatIsTooOld(t *testing.T) {
	w := newWorld(t)
	mux := http.NewServeMux()
	mux.HandleFunc(join.PathCA, w.handler.CA)
	mux.HandleFunc(join.PathJoin, func(rw http.ResponseWriter, r *http.Request) { // like v0.3.0, it does not know the key renew
		body, _ := io.ReadAll(r.Body) // a short body fails in the handler
		r.Body = io.NopCloser(strings.NewReader(strings.Replace(string(body), `"renew"`, `"unknown"`, 1)))
		w.handler.Join(rw, r)
	})
	old := w.serve(t, mux, pki.Subject{User: "system:holt:server:s1", Groups: []string{auth.ServersGroup}, IPs: []net.IP{net.IPv4(127, 0, 0, 1)}})
	_, _, err := join.Join(t.Context(), []string{old.URL}, join.Applicant{Token: w.agent, Name: "n1", Address: "192.0.2.9"})
	if !errors.Is(err, compat.ErrTooOld) || !errors.Is(err, join.ErrRefused) {
		t.Errorf("got %v", err)
	}
}
