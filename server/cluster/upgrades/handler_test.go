package upgrades

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/internal/testkit/uploadtest"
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

func TestAReleasedMachineGetsOnlySignedBinaries(t *testing.T) {
	signer := upgradetest.NewSigner(t)
	binary := strings.Repeat("binary", 100_000)
	for _, c := range []struct {
		name, sent, signed string
		size               int
		arrives            bool
	}{
		{"signed", binary, binary, len(binary), true},
		{"changed", binary, "another", len(binary), false},
		{"longer than its size", binary + strings.Repeat("x", 1<<20), "another", len(binary) - 1, false},
		{"without a size", binary, binary, 0, false},
	} {
		var arrived string
		machine, address := newMachine(t, func(_ http.ResponseWriter, r *http.Request) { // reads as v0.2.0 does
			if got, err := io.ReadAll(io.LimitReader(r.Body, int64(c.size)+1)); err == nil {
				arrived = string(got)
			}
		})
		query := fmt.Sprintf("/?size=%d&signature=%s", c.size, url.QueryEscape(signer.Sign([]byte(c.signed))))
		err := forward(httptest.NewRecorder(), httptest.NewRequest(http.MethodPut, query, strings.NewReader(c.sent)),
			machine.Client().Transport, address, "", upgrade.Required{"server a": signer.Keys()})
		machine.Close() // waits for the handler
		if (arrived == binary) != c.arrives || errors.Is(err, upgrade.ErrRefused) == c.arrives {
			t.Errorf("%s: %d bytes have arrived, with the error %v", c.name, len(arrived), err)
		}
	}
}

func TestARejectionEndsWhileTheUploadIsUnfinished(t *testing.T) {
	signer := upgradetest.NewSigner(t)
	path := "/?size=100000000&signature=" + url.QueryEscape(signer.Sign([]byte("binary")))
	for name, required := range map[string]upgrade.Required{"without keys": nil, "with keys": {"server a": signer.Keys()}} {
		t.Run(name, func(t *testing.T) {
			uploadtest.CheckEarlyRejection(t, path, func(machine *httptest.Server) http.HandlerFunc {
				return func(w http.ResponseWriter, r *http.Request) {
					if err := forward(w, r, machine.Client().Transport, machine.Listener.Addr().String(), "", required); err != nil {
						t.Error(err)
					}
				}
			})
		})
	}
}

func TestEveryServerMustTellItsKeys(t *testing.T) {
	keys := upgradetest.NewSigner(t).Keys()
	with, withKeys := newMachine(t, func(w http.ResponseWriter, _ *http.Request) {
		admin.WriteJSON(w, http.StatusOK, upgrade.Status{Keys: keys})
	})
	_, without := newMachine(t, func(w http.ResponseWriter, _ *http.Request) { admin.WriteJSON(w, http.StatusOK, upgrade.Status{}) })
	_, oldest := newMachine(t, http.NotFound)
	_, broken := newMachine(t, func(w http.ResponseWriter, _ *http.Request) { admin.WriteStatus(w, http.StatusConflict, "a bad file") })
	_, silent := newMachine(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	stopped, down := newMachine(t, http.NotFound)
	stopped.Close()
	refusals := map[string]string{without: "", oldest: "", broken: "a bad file", silent: "may only be slow", down: "holt member remove"}
	for other, refusal := range refusals {
		for _, method := range []string{http.MethodPut, http.MethodPost} {
			w := httptest.NewRecorder()
			r := httptest.NewRequest(method, "/", nil)
			r.Header.Set(upgrade.RequiredHeader, "{}")
			servers := []consensus.Member{{Name: "a", Address: withKeys}, {Name: "b", Address: other}}
			_, ok := requireKeys(w, r, with.Client().Transport, servers)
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
			_, ok := requireKeys(w, httptest.NewRequest(http.MethodPost, "/", nil), slowServer(delay), servers)
			if strings.Contains(w.Body.String(), "remove") {
				t.Errorf("the error advises removing a slow server: %s", w.Body)
			}
			if took := time.Since(began); ok != want || took >= time.Minute {
				t.Errorf("with a delay of %s: got %t after %s: %s", delay, ok, took, w.Body)
			}
		}
	})
}
