package upgrades

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/internal/upgrade"
	"github.com/holt-project/holt/internal/upgrade/upgradetest"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/transport/admin"
)

func newMachine(t *testing.T, handler http.HandlerFunc) (*httptest.Server, string) {
	s := httptest.NewUnstartedServer(handler)
	s.EnableHTTP2 = true
	s.StartTLS()
	t.Cleanup(s.Close)
	return s, s.Listener.Addr().String()
}

func TestEveryServerMustTellItsKeys(t *testing.T) {
	keys := upgradetest.NewSigner(t).Keys()
	with, withKeys := newMachine(t, func(w http.ResponseWriter, _ *http.Request) {
		admin.WriteJSON(w, http.StatusOK, upgrade.Status{Keys: keys})
	})
	_, without := newMachine(t, func(w http.ResponseWriter, _ *http.Request) { admin.WriteJSON(w, http.StatusOK, upgrade.Status{}) })
	_, broken := newMachine(t, func(w http.ResponseWriter, _ *http.Request) { admin.WriteStatus(w, http.StatusConflict, "a bad file") })
	_, silent := newMachine(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	stopped, down := newMachine(t, http.NotFound)
	stopped.Close()
	refusals := map[string]string{without: "", broken: "a bad file", silent: "may only be slow", down: "holt member remove"}
	for other, refusal := range refusals {
		for _, method := range []string{http.MethodPut, http.MethodPost} {
			w := httptest.NewRecorder()
			r := httptest.NewRequest(method, "/", nil)
			r.Header.Set(upgrade.RequiredHeader, "{}")
			servers := []consensus.Member{{Name: "a", Address: withKeys}, {Name: "b", Address: other}}
			ok := requireKeys(w, r, with.Client().Transport, servers)
			if ok != (refusal == "") || !strings.Contains(w.Body.String(), refusal) {
				t.Errorf("%s: got %t and %s, want %q", method, ok, w.Body, refusal)
			}
			if got := r.Header.Get(upgrade.RequiredHeader); ok && got != fmt.Sprintf(`{"server a":[%q]}`, keys[0]) {
				t.Errorf("%s: the header is %s", method, got)
			}
		}
	}
}

// slowServer answers after that time, and has no keys.
type slowServer time.Duration

func (s slowServer) RoundTrip(r *http.Request) (*http.Response, error) {
	if !sleep.For(r.Context(), time.Duration(s)) {
		return nil, r.Context().Err()
	}
	w := httptest.NewRecorder()
	admin.WriteJSON(w, http.StatusOK, upgrade.Status{})
	return w.Result(), nil
}

// A server with 2% of a core needs 35 s to hash its binary. holt upgrade waits a minute for the answer or the refusal.
func TestASlowServerHasTimeToTellItsKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		servers := []consensus.Member{{Name: "a", Address: "a"}, {Name: "b", Address: "b"}, {Name: "c", Address: "c"}}
		for delay, want := range map[time.Duration]bool{35 * time.Second: true, time.Hour: false} {
			w := httptest.NewRecorder()
			began := time.Now()
			ok := requireKeys(w, httptest.NewRequest(http.MethodPost, "/", nil), slowServer(delay), servers)
			if strings.Contains(w.Body.String(), "remove") {
				t.Errorf("the error advises removing a slow server: %s", w.Body)
			}
			if took := time.Since(began); ok != want || took >= time.Minute {
				t.Errorf("with a delay of %s: got %t after %s: %s", delay, ok, took, w.Body)
			}
		}
	})
}
