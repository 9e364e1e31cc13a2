package api_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorilla/websocket"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/routes"
	"github.com/holt-project/holt/server/transport/forward"
)

func serviceAccount(namespace string, i int) string {
	return fmt.Sprintf("%s%s:s%d", auth.ServiceAccountPrefix, namespace, i)
}

func TestANamespaceLeavesSeatsForOthers(t *testing.T) {
	c := newCluster(t, func(cfg *api.Config) {
		cfg.Limits = api.Limits{Reads: 8, Wait: time.Nanosecond}
		cfg.Roles = &byRule{forbid: func(a auth.Attributes) bool { return a.User.Name != "root" }}
	})
	entered := make(chan struct{})
	release := make(chan struct{})
	c.log.set(func(l *log) {
		l.linearize = func(ctx context.Context) error {
			entered <- struct{}{}
			<-release
			return ctx.Err()
		}
	})
	gets := func(int) (string, string, string) { return "GET", configMaps, "" }
	var held []func(int)
	for i := range 8 {
		held = append(held, c.hold(1, serviceAccount("hog", i), entered, gets))
	}
	c.busy("GET", "/api", "", serviceAccount("hog", 8))
	c.must("GET", "/none", "", 404, "Test-User", serviceAccount("shop", 0))
	held = append(held, c.hold(1, serviceAccount("shop", 0), entered, gets))
	c.busy("GET", "/api", "", "jane")
	c.must("GET", "/none", "", 404, "Test-User", "root")
	close(release)
	for _, done := range held {
		done(200)
	}
}

func TestWatchesAreEvictedForAnotherNamespace(t *testing.T) {
	c := newCluster(t, func(cfg *api.Config) { cfg.Limits = api.Limits{Streams: 4} })
	ended := make(chan string, 5)
	watch := func(user string) {
		res, err := http.DefaultClient.Do(c.request("GET", configMaps+"?watch=1", "", "Test-User", user))
		testkit.Must(t, err)
		t.Cleanup(func() { res.Body.Close() })
		if res.StatusCode != http.StatusOK {
			t.Fatalf("the watch of %s got %s", user, res.Status)
		}
		go func() {
			_, _ = io.Copy(io.Discard, res.Body)
			ended <- user
		}()
	}
	for i := range 4 {
		watch(serviceAccount("hog", i))
	}
	c.busy("GET", configMaps+"?watch=1", "", serviceAccount("hog", 4))
	watch(serviceAccount("shop", 0))
	evicted := <-ended
	c.busy("GET", configMaps+"?watch=1", "", evicted)
}

// The relay of an exec ignores its context in the same way as this handler.
func TestAnEvictionClosesAHijackedConnection(t *testing.T) {
	ended := make(chan string, 3)
	relay := func(w http.ResponseWriter, r *http.Request, user auth.User) {
		conn, err := new(websocket.Upgrader).Upgrade(w, r, nil)
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		_, _, _ = conn.NextReader()
		ended <- user.Name
	}
	c := newCluster(t, func(cfg *api.Config) {
		cfg.Limits = api.Limits{Streams: 2}
		cfg.Routes = routes.Table{{Path: "/relay", Kind: routes.Feed}}
		cfg.Handlers = map[string]forward.Handler{"/relay": {Serve: relay}}
	})
	for _, user := range []string{serviceAccount("hog", 0), serviceAccount("hog", 1), serviceAccount("shop", 0)} {
		conn, res, err := websocket.DefaultDialer.Dial("ws"+c.url[len("http"):]+"/relay", http.Header{"Test-User": {user}})
		testkit.Must(t, err)
		res.Body.Close()
		defer conn.Close()
	}
	evicted := <-ended
	if evicted == serviceAccount("shop", 0) {
		t.Errorf("the connection of %s was closed", evicted)
	}
}

// stuckWriter blocks each write until its deadline has passed.
type stuckWriter struct{ *slowReader }

func (w stuckWriter) Write([]byte) (int, error) {
	<-w.past
	return 0, os.ErrDeadlineExceeded
}

func TestAnUnreadResponseIsCutOff(t *testing.T) {
	for name, user := range map[string]string{"a list": "jane", "a 401": "nobody"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newClusterOf(t, fsm.New(kinds.Builtin().Schema(), 0))
				w := stuckWriter{&slowReader{ResponseRecorder: httptest.NewRecorder(), past: make(chan struct{})}}
				r := httptest.NewRequest(http.MethodGet, configMaps, nil)
				r.Header.Set("Test-User", user)
				began := time.Now()
				c.handler().ServeHTTP(w, r)
				if time.Since(began) != time.Minute {
					t.Errorf("the response was cut off after %s, want a minute", time.Since(began))
				}
			})
		})
	}
}
