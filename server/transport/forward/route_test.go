package forward

import (
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/testkit/uploadtest"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/routes"
	"github.com/holt-project/holt/server/transport/admin"
)

type roundTrip func(*http.Request) (*http.Response, error)

func (f roundTrip) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

var unreachable roundTrip = func(*http.Request) (*http.Response, error) { return nil, errors.New("connection refused") }

// peer is a server that reads n bytes of a request and responds. With code 0 its connection breaks instead.
func peer(n int64, code int) roundTrip {
	return func(r *http.Request) (*http.Response, error) {
		httptrace.ContextClientTrace(r.Context()).GotConn(httptrace.GotConnInfo{})
		_, _ = io.CopyN(io.Discard, r.Body, n) // the body may be shorter
		if code == 0 {
			return nil, io.ErrUnexpectedEOF
		}
		w := httptest.NewRecorder()
		admin.WriteStatus(w, code, "")
		return w.Result(), nil
	}
}

// with changes each response of a peer.
func (f roundTrip) with(change func(*http.Response)) roundTrip {
	return func(r *http.Request) (*http.Response, error) {
		response, err := f(r)
		change(response)
		return response, err
	}
}

// leaderWait is how long the requests of these tests wait for a leader.
const leaderWait = 30 * time.Second

// leadership returns the leader's address, and whether this server leads.
type leadership func() (address string, self bool)

func (l leadership) Leader() (name, address string, self bool) {
	address, self = l()
	return "", address, self
}

func (leadership) LeaderOverdue(began time.Time) error {
	if time.Since(began) >= leaderWait {
		return consensus.ErrNoQuorum
	}
	return nil
}

func following(address string) leadership { return func() (string, bool) { return address, false } }

func newForwarder(l leadership, transport http.RoundTripper) *Forwarder {
	return &Forwarder{Leadership: l, Transport: transport, Log: slog.New(slog.DiscardHandler)}
}

func leaderCall(body routes.Body, serve http.HandlerFunc) Call {
	return Call{Route: &routes.Route{Place: routes.Leader, Body: body}, Handler: Plain(serve)}
}

// The first attempt fails in some way. A second attempt reaches a leader, so 200 means that the request was repeated.
func TestRepeatsOnlyWhatChangedNothing(t *testing.T) {
	const (
		all    = 2 * maxBuffered
		target = "/holt/v1/x%2Fy?force=true"
	)
	long := strings.Repeat("0123456789", maxBuffered/9)
	starting := peer(all, 503).with(func(r *http.Response) { r.Header.Set("X-Holt-Undone", "not-leader") })
	cutShort := peer(all, 200).with(func(r *http.Response) { r.Body = io.NopCloser(iotest.ErrReader(io.ErrUnexpectedEOF)) })
	for name, c := range map[string]struct {
		method, body string
		first        roundTrip
		want         int
	}{
		"unreachable":              {"POST", "x", unreachable, 200},
		"deposed":                  {"POST", "x", peer(all, 421), 200},
		"deposed during an upload": {"POST", long, peer(1<<20, 421), 200},
		"starting":                 {"POST", "x", starting, 200},
		"rejected":                 {"POST", "x", peer(all, 409), 409},
		"unavailable leader":       {"POST", "x", peer(all, 503), 503},
		"lost with the request":    {"POST", "", peer(all, 0), 504},
		"lost with the response":   {"POST", "", cutShort, 504},
		"lost with a GET":          {"GET", "", peer(all, 0), 200},
		"lost early in an upload":  {"POST", long, peer(100, 0), 200},
		"lost late in an upload":   {"POST", long, peer(maxBuffered+1, 0), 503},
		"lost after an upload":     {"POST", long, peer(all, 0), 504},
	} {
		synctest.Test(t, func(t *testing.T) {
			attempts := 0
			f := newForwarder(following("s2:6443"), roundTrip(func(r *http.Request) (*http.Response, error) {
				attempts++
				if attempts == 1 {
					return c.first(r)
				}
				if got, err := io.ReadAll(r.Body); err != nil || string(got) != c.body || r.URL.RequestURI() != target {
					t.Errorf("%s: the leader got %d of %d bytes at %s: %v", name, len(got), len(c.body), r.URL, err)
				}
				return peer(0, 200)(r)
			}))
			w := httptest.NewRecorder()
			f.Serve(w, httptest.NewRequest(c.method, target, strings.NewReader(c.body)), leaderCall(routes.Upload, nil))
			if w.Code != c.want {
				t.Errorf("%s: %d %s, want %d", name, w.Code, w.Body, c.want)
			}
		})
	}
}

func TestARouteGetsOnlyTheBodyThatItTakes(t *testing.T) {
	f := newForwarder(func() (string, bool) { return "", true }, nil)
	echo := func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(w, r.Body) }
	large := strings.Repeat("x", maxSmallBody+1)
	for kind, want := range map[routes.Body]string{routes.NoBody: "", routes.SmallBody: "request body too large", routes.Upload: large} {
		w := httptest.NewRecorder()
		f.Serve(w, httptest.NewRequest("POST", "/", strings.NewReader(large)), leaderCall(kind, echo))
		if got := w.Body.String(); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("with the body %d: got %d %.200s", kind, w.Code, got)
		}
	}
}

func TestARejectionEndsWhileTheUploadIsUnfinished(t *testing.T) {
	uploadtest.CheckEarlyRejection(t, "/", func(leader *httptest.Server) http.HandlerFunc {
		f := newForwarder(following(leader.Listener.Addr().String()), leader.Client().Transport)
		return func(w http.ResponseWriter, r *http.Request) { f.Serve(w, r, leaderCall(routes.Upload, nil)) }
	})
}

func TestWaitsForAnElection(t *testing.T) {
	for election, want := range map[time.Duration]int{3 * time.Second: 200, 25 * time.Second: 200, time.Minute: 503} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			calls := 0
			f := newForwarder(func() (string, bool) { return "", time.Since(began) > election }, nil)
			call := leaderCall(routes.SmallBody, func(w http.ResponseWriter, r *http.Request) {
				body, err := io.ReadAll(r.Body)
				calls++
				if calls == 1 {
					err = consensus.ErrNotLeader // deposed, and elected again
				}
				admin.Errors{}.Respond(w, string(body), err)
			})
			w := httptest.NewRecorder()
			f.Serve(w, httptest.NewRequest("POST", "/", strings.NewReader("sent")), call)
			hasResult := w.Body.String() == "\"sent\"\n"
			if w.Code != want || hasResult != (want == 200) || time.Since(began) > leaderWait+time.Second {
				t.Errorf("an election of %s: %d %s after %s", election, w.Code, w.Body, time.Since(began))
			}
		})
	}
}

func TestTheErrorWithoutALeaderSaysWhatTheServerKnows(t *testing.T) {
	for address, want := range map[string]string{
		"":        "this server has no leader, so it probably cannot reach a quorum;",
		"s2:6443": "this server cannot reach its leader at s2:6443: connection refused",
	} {
		synctest.Test(t, func(t *testing.T) {
			w := httptest.NewRecorder()
			newForwarder(following(address), unreachable).Serve(w, httptest.NewRequest("POST", "/", nil), leaderCall(routes.NoBody, nil))
			if w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), want) {
				t.Errorf("got %d %s, want 503 with %q", w.Code, w.Body, want)
			}
		})
	}
}

func TestAdmitRunsBeforeTheRequestIsForwarded(t *testing.T) {
	call := leaderCall(routes.NoBody, nil)
	call.Handler.Admit = func(w http.ResponseWriter, _ *http.Request) bool {
		w.WriteHeader(http.StatusForbidden)
		return false
	}
	f := newForwarder(following("s2:6443"), roundTrip(func(r *http.Request) (*http.Response, error) {
		t.Error("the request has reached the leader")
		return peer(0, 200)(r)
	}))
	w := httptest.NewRecorder()
	f.Serve(w, httptest.NewRequest("POST", "/", nil), call)
	if w.Code != http.StatusForbidden {
		t.Errorf("got %d %s", w.Code, w.Body)
	}
}
