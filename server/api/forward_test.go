package api_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/auth"
)

// pair is a leader and a follower that forwards to it, on one store.
func pair(t testing.TB, wrap func(http.Handler) http.Handler) (leader, follower *cluster) {
	leader = newCluster(t)
	s := httptest.NewUnstartedServer(wrap(leader.handler()))
	s.TLS = &tls.Config{ClientAuth: tls.RequestClientCert}
	s.StartTLS()
	t.Cleanup(s.Close)
	transport := s.Client().Transport.(*http.Transport).Clone()
	transport.TLSClientConfig.Certificates = s.TLS.Certificates // any certificate: byHeader takes its holder for a server
	t.Cleanup(transport.CloseIdleConnections)
	follower = newClusterOf(t, leader.store, func(cfg *api.Config) { cfg.Forward = transport })
	follower.log.name = "a"
	follower.log.address = s.Listener.Addr().String()
	follower.log.self = false
	follower.url = serve(t, newHTTP(follower.handler()))
	return leader, follower
}

func plain(h http.Handler) http.Handler { return h }

// A server's request for nobody is not its own: servers may do everything.
func TestForwardedForNobody(t *testing.T) {
	leader, follower := pair(t, plain)
	before := len(leader.authz.asked)
	for _, names := range [][]string{{""}, {"", "jane"}} {
		r, err := http.NewRequestWithContext(t.Context(), "POST", "https://"+follower.log.address+configMaps, strings.NewReader(configMap("a", "1")))
		if err != nil {
			t.Fatal(err)
		}
		r.Header["X-Remote-User"] = names
		res, err := follower.cfg.Forward.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		if res.StatusCode != http.StatusUnauthorized || len(leader.authz.asked) != before {
			t.Errorf("%q: %d, asked for %+v", names, res.StatusCode, leader.authz.asked[before:])
		}
	}
	leader.must("GET", configMaps+"/a", "", 404)
}

// The leader believes what the follower has found out.
func TestForwardedTrust(t *testing.T) {
	leader, follower := pair(t, plain)
	for _, c := range []struct {
		group  string
		header []string
		want   bool
	}{
		{auth.AdminGroup, []string{"true"}, true}, {auth.AdminGroup, []string{"false"}, false},
		{auth.AdminGroup, nil, false}, {"people", []string{"true"}, false},
	} {
		r, err := http.NewRequestWithContext(t.Context(), "DELETE", "https://"+follower.log.address+configMaps+"/a", nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header = http.Header{"X-Remote-User": {"jane"}, "X-Remote-Group": {c.group}, "X-Holt-Trusted": c.header}
		res, err := follower.cfg.Forward.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		if got := leader.authz.asked[len(leader.authz.asked)-1].User; got.Name != "jane" || got.Trusted != c.want {
			t.Errorf("%+v: the leader saw %+v", c, got)
		}
	}
}

func TestWritesAreForwarded(t *testing.T) {
	leader, follower := pair(t, plain)
	follower.must("POST", configMaps, configMap("a", "1"), 201, "Test-User", "jane")
	want := auth.User{Name: "jane", UID: "u1", Groups: []string{"people"}, Extra: map[string][]string{"team/x": {"1"}}}
	if diff := cmp.Diff(want, leader.authz.asked[len(leader.authz.asked)-1].User); diff != "" {
		t.Errorf("the leader saw another user:\n%s", diff)
	}
	follower.must("POST", configMaps, configMap("a", "1"), 409)
	follower.patch("merge-patch+json", configMaps+"/a", `{"data":{"x":"y"}}`, 200)
	if a := follower.must("POST", configMaps, `{"metadata":{"name":"b"},"x":1}`, 201); a.header.Get("Warning") == "" {
		t.Error("the warning was lost on the way")
	}
	if cm := follower.configMap(follower.must("GET", configMaps+"/a", "", 200)); cm.Data["x"] != "y" {
		t.Errorf("%+v", cm)
	}
	leader.authz.forbid = func(a auth.Attributes) bool { return a.User.Name == "mallory" }
	follower.must("DELETE", configMaps+"/a", "", 403, "Test-User", "mallory")
	follower.must("DELETE", configMaps+"/a", "", 200)
}

// A server that is no longer the leader says so, and the write goes to the new leader.
func TestWriteFollowsTheLeader(t *testing.T) {
	refusals := 0
	leader, follower := pair(t, plain)
	leader.log.set(func(l *log) {
		l.fail = func() error {
			refusals++
			if refusals <= 3 {
				return notLeaderError{}
			}
			return nil
		}
	})
	follower.must("POST", configMaps, configMap("a", "1"), 201)
	if refusals != 4 {
		t.Errorf("%d attempts", refusals)
	}
	refusals = 0
	leader.must("POST", configMaps, configMap("b", "1"), 201) // its own write waits out the election, too
}

func TestWriteWithoutALeader(t *testing.T) {
	c := newCluster(t)
	c.log.set(func(l *log) {
		l.name = ""
		l.self = false
	})
	if s := c.must("POST", configMaps+"?timeout=50ms", configMap("a", "1"), 503).status(t); s.Reason != metav1.StatusReasonServiceUnavailable {
		t.Errorf("%+v", s)
	}
	// An address where nobody listens: certainly not sent, so tried again until the deadline.
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	dead := l.Addr().String()
	l.Close()
	follower := newClusterOf(t, c.store, func(cfg *api.Config) { cfg.Forward = &http.Transport{} })
	follower.log.name = "a"
	follower.log.address = dead
	follower.log.self = false
	follower.url = serve(t, newHTTP(follower.handler()))
	follower.must("POST", configMaps+"?timeout=50ms", configMap("a", "1"), 503)
	follower.must("GET", configMaps, "", 200)
}

type outageError struct{}

func (outageError) Error() string { return "no leader for a long time" }
func (outageError) Outage() bool  { return true }

// With Retry-After, kubectl would print nothing until it had tried ten more times.
func TestAnOutageIsReportedWithoutRetryAfter(t *testing.T) {
	c := newCluster(t)
	c.log.set(func(l *log) {
		l.name = ""
		l.self = false
		l.overdue = func(time.Time) error { return outageError{} }
		l.linearize = func(context.Context) error { return outageError{} }
	})
	for method, body := range map[string]string{"POST": configMap("a", "1"), "GET": ""} {
		a := c.must(method, configMaps, body, 503)
		if retryAfter := a.header.Get("Retry-After"); retryAfter != "" || a.status(t).Message != (outageError{}).Error() {
			t.Errorf("%s: Retry-After is %q, and the body is %s", method, retryAfter, a.body)
		}
	}
}

// Forwarding does not go in a circle.
func TestForwardedWriteIsNotForwardedAgain(t *testing.T) {
	leader, follower := pair(t, plain)
	address := follower.log.address
	before := leader.store.View().Revision()
	leader.log.set(func(l *log) {
		l.self = false
		l.address = address
	})
	a := follower.do("POST", configMaps+"?timeout=50ms", configMap("a", "1"))
	// 504 if time was up while the last question to the supposed leader was under way.
	if a.code != 503 && a.code != 504 {
		t.Errorf("got %d: %s", a.code, a.body)
	}
	if n := leader.store.View().Revision(); n != before {
		t.Errorf("somebody wrote: revision %d, before %d", n, before)
	}
}

// cutResponse is a transport that calls cut instead of reading the last bytes of the first response.
type cutResponse struct {
	next http.RoundTripper
	keep int64 // bytes that arrive before the cut
	cut  func(context.Context) error
	done atomic.Bool
}

type readFunc func([]byte) (int, error)

func (f readFunc) Read(p []byte) (int, error) { return f(p) }

func (c *cutResponse) RoundTrip(r *http.Request) (*http.Response, error) {
	res, err := c.next.RoundTrip(r)
	if err == nil && !c.done.Swap(true) {
		rest := readFunc(func([]byte) (int, error) { return 0, c.cut(r.Context()) })
		res.Body = struct {
			io.Reader
			io.Closer
		}{io.MultiReader(io.LimitReader(res.Body, c.keep), rest), res.Body}
	}
	return res, err
}

// cutFirstResponse makes the follower lose the end of the leader's next response.
func (c *cluster) cutFirstResponse(keep int64, cut func(context.Context) error) {
	c.cfg.Forward = &cutResponse{next: c.cfg.Forward, keep: keep, cut: cut}
	c.url = serve(c.t, newHTTP(c.handler()))
}

func TestInterruptedResponseIsFetchedAgain(t *testing.T) {
	for _, election := range []bool{true, false} {
		for _, keep := range []int64{0, 20} {
			t.Run(fmt.Sprintf("election %t after %d bytes", election, keep), func(t *testing.T) {
				leader, follower := pair(t, plain)
				address := follower.log.address
				before := leader.store.View().Revision()
				follower.cutFirstResponse(keep, func(ctx context.Context) error {
					if !election {
						return io.ErrUnexpectedEOF
					}
					follower.log.set(func(l *log) { l.address = "" })
					<-ctx.Done()
					follower.log.set(func(l *log) { l.address = address })
					return ctx.Err()
				})
				got := follower.configMap(follower.must("POST", configMaps, `{"metadata":{"generateName":"a-"}}`, 201))
				if writes := leader.store.View().Revision() - before; got.UID == "" || writes != 1 {
					t.Errorf("%d writes, response %+v", writes, got)
				}
			})
		}
	}
}

// A response that is too large to buffer arrives whole, or the client gets an error.
func TestLargeForwardedResponse(t *testing.T) {
	const size = 6 << 20
	_, follower := pair(t, func(http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, size)) })
	})
	if got := len(follower.must("DELETE", configMaps, "", 200).body); got != size {
		t.Errorf("got %d bytes, want %d", got, size)
	}
	follower.cutFirstResponse(size-1, func(context.Context) error { return context.Canceled })
	res, err := http.DefaultClient.Do(follower.request("DELETE", configMaps, ""))
	if err == nil {
		defer res.Body.Close()
		_, err = io.Copy(io.Discard, res.Body)
	}
	if err == nil {
		t.Error("a truncated response looks complete")
	}
}
