package admin

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/contract/usernames"
	"github.com/holt-project/holt/internal/testkit/uploadtest"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/consensus"
)

type roundTrip func(*http.Request) (*http.Response, error)

func (f roundTrip) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// peer is a server that reads n bytes of a request and responds. With code 0 its connection breaks instead.
func peer(n int64, code int, message string) roundTrip {
	return func(r *http.Request) (*http.Response, error) {
		httptrace.ContextClientTrace(r.Context()).GotConn(httptrace.GotConnInfo{})
		_, _ = io.CopyN(io.Discard, r.Body, n) // the body may be shorter
		if code == 0 {
			return nil, io.ErrUnexpectedEOF
		}
		w := httptest.NewRecorder()
		WriteStatus(w, code, message)
		return w.Result(), nil
	}
}

// The first attempt fails in some way. A second attempt reaches a leader, so 200 means that the request was repeated.
func TestRepeatsOnlyWhatChangedNothing(t *testing.T) {
	const (
		all    = 2 * maxBuffered
		target = "/holt/v1/x%2Fy?force=true"
	)
	long := strings.Repeat("0123456789", maxBuffered/9)
	down := func(*http.Request) (*http.Response, error) { return nil, errors.New("connection refused") }
	for name, c := range map[string]struct {
		body  string
		first roundTrip
		want  int
	}{
		"unreachable":             {"x", down, 200},
		"deposed":                 {"x", peer(all, 421, ""), 200},
		"deposed v0.1.0, keys":    {"", peer(0, 503, "the key ring cannot be changed now: this server does not lead"), 200},
		"deposed v0.1.0, restore": {long, peer(1<<20, 503, "this server is not the leader"), 200},
		"refusal":                 {"x", peer(all, 409, "no"), 409},
		"unavailable leader":      {"x", peer(all, 503, "too many writes are waiting"), 503},
		"lost with the request":   {"", peer(all, 0, ""), 504},
		"lost early in an upload": {long, peer(100, 0, ""), 200},
		"lost late in an upload":  {long, peer(maxBuffered+1, 0, ""), 503},
		"lost after an upload":    {long, peer(all, 0, ""), 504},
	} {
		synctest.Test(t, func(t *testing.T) {
			attempts := 0
			f := Forwarder{
				Leader:        func() (string, string, bool) { return "s2", "192.0.2.2:6443", false },
				LeaderOverdue: overdue,
				Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
					attempts++
					if attempts == 1 {
						return c.first(r)
					}
					if got, err := io.ReadAll(r.Body); err != nil || string(got) != c.body || r.URL.RequestURI() != target {
						t.Errorf("%s: the leader got %d of %d bytes at %s: %v", name, len(got), len(c.body), r.URL, err)
					}
					return peer(0, 200, "")(r)
				}),
			}
			w := httptest.NewRecorder()
			f.OnLeader(w, httptest.NewRequest("POST", target, nil), strings.NewReader(c.body), nil, nil)
			if w.Code != c.want {
				t.Errorf("%s: %d %s, want %d", name, w.Code, w.Body, c.want)
			}
		})
	}
}

func TestARejectionEndsWhileTheUploadIsUnfinished(t *testing.T) {
	uploadtest.CheckEarlyRejection(t, "/", func(leader *httptest.Server) http.HandlerFunc {
		f := Forwarder{
			Leader:        func() (string, string, bool) { return "s2", leader.Listener.Addr().String(), false },
			LeaderOverdue: overdue,
			Transport:     leader.Client().Transport,
		}
		return func(w http.ResponseWriter, r *http.Request) { f.OnLeader(w, r, r.Body, nil, nil) }
	})
}

// leaderWait is how long the requests of these tests wait for a leader.
const leaderWait = 30 * time.Second

func overdue(began time.Time) error {
	if time.Since(began) >= leaderWait {
		return consensus.ErrNoQuorum
	}
	return nil
}

func TestWaitsForAnElection(t *testing.T) {
	for election, want := range map[time.Duration]int{3 * time.Second: 200, 25 * time.Second: 200, time.Minute: 503} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			calls := 0
			f := Forwarder{Leader: func() (string, string, bool) { return "", "", time.Since(began) > election }, LeaderOverdue: overdue}
			w := httptest.NewRecorder()
			f.OnLeader(w, httptest.NewRequest("POST", "/", nil), http.NoBody, nil, func(context.Context, io.Reader) (any, error) {
				calls++
				if calls == 1 {
					return nil, consensus.ErrNotLeader // deposed, and elected again
				}
				return "done", nil
			})
			if w.Code != want || time.Since(began) > leaderWait {
				t.Errorf("an election of %s: %d %s after %s", election, w.Code, w.Body, time.Since(began))
			}
		})
	}
}

func TestTheErrorWithoutALeaderSaysWhatTheServerKnows(t *testing.T) {
	unreachable := roundTrip(func(*http.Request) (*http.Response, error) { return nil, io.ErrClosedPipe })
	for address, want := range map[string]string{
		"":        "this server has no leader, so it probably cannot reach a quorum;",
		"s2:6443": "this server cannot reach its leader at s2:6443: " + io.ErrClosedPipe.Error(),
	} {
		synctest.Test(t, func(t *testing.T) {
			f := Forwarder{Leader: func() (string, string, bool) { return "", address, false }, LeaderOverdue: overdue, Transport: unreachable}
			w := httptest.NewRecorder()
			f.OnLeader(w, httptest.NewRequest("POST", "/", nil), http.NoBody, nil, nil)
			if w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), want) {
				t.Errorf("got %d %s, want 503 with %q", w.Code, w.Body, want)
			}
		})
	}
}

func TestForwardedRequestGoesNoFurther(t *testing.T) {
	server := &x509.Certificate{Subject: pkix.Name{CommonName: usernames.ServerPrefix + "s1", Organization: []string{auth.ServersGroup}}}
	f := Forwarder{Leader: func() (string, string, bool) { return "s2", "192.0.2.2:6443", false }}
	for _, c := range []struct {
		path, header string
		want         int
	}{
		{"/holt/v1/keys", forwardedRetries, 421},
		// As release v0.1.0 sends them:
		{"/holt/v1/members/s3", "", 421},
		{"/holt/v1/keys", "", 503},
		{"/holt/v1/snapshot/restore", "true", 503},
	} {
		w := httptest.NewRecorder()
		r := httptest.NewRequest("POST", c.path, nil)
		r.TLS = &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{server}}}
		r.Header.Set(headerForwarded, c.header)
		f.OnLeader(w, r, http.NoBody, nil, nil)
		if w.Code != c.want {
			t.Errorf("%+v: %d", c, w.Code)
		}
	}
}
