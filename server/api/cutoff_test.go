package api_test

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/usernames"
	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/api/storage"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/routes"
)

// inNodesGroup is byHeader, whose users are agents if they have a node's name.
type inNodesGroup struct{ byHeader }

func (a inNodesGroup) Authenticate(r *http.Request) (auth.User, error) {
	user, err := a.byHeader.Authenticate(r)
	user.Groups = []string{auth.NodesGroup}
	return user, err
}

func TestAServerWithoutALeaderSendsAgentsAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const (
			agent = usernames.NodePrefix + "a"
			watch = "/api/v1/services?watch=1"
			feed  = "/feed"
		)
		const finite = "/finite"
		reg := kinds.Builtin()
		cutOff := &api.CutOff{}
		l := &log{store: fsm.New(reg.Schema(), 0), name: "s2"}
		cfg := api.Config{Kinds: reg, Store: storage.New(l.store, l, 0), Leadership: l, Auth: inNodesGroup{}, Authz: &byRule{}, CutOff: cutOff}
		endless := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
		mount(&cfg, routes.Route{Path: feed, Kind: routes.Feed}, endless)
		mount(&cfg, routes.Route{Path: finite, Kind: routes.Stream}, endless)
		server, err := api.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		go cutOff.Run(t.Context(), l)
		ends := make(chan int, 10)
		open := func(user, path string) {
			r := httptest.NewRequestWithContext(t.Context(), "GET", path, nil)
			w := httptest.NewRecorder()
			r.Header.Set("Test-User", user)
			go func() {
				server.ServeHTTP(w, r)
				ends <- w.Code
			}()
		}
		want := func(leader string, lasts time.Duration, codes ...int) {
			t.Helper()
			l.set(func(l *log) { l.name = leader })
			time.Sleep(lasts)
			synctest.Wait()
			if len(ends) != len(codes) {
				t.Fatalf("%d watches have ended, want %v", len(ends), codes)
			}
			for _, code := range codes {
				if got := <-ends; got != code {
					t.Errorf("a watch has ended with %d, want %d", got, code)
				}
			}
		}
		synctest.Wait()
		open(agent, watch)
		open(agent, feed)
		open(agent, "/api/v1/nodes?watch=1&view=peer")
		open("admin", watch)
		open(agent, finite)
		for range 3 { // elections
			want("", 3*time.Second)
			want("s3", 2*time.Second)
		}
		want("", 6*time.Second, 200, 200, 200)
		open(agent, watch)
		want("", time.Second, 503)
		want("s2", time.Second)
		open(agent, watch)
		want("s2", time.Minute)
	})
}
