package api_test

import (
	"maps"
	"net/http"
	"slices"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/audit"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/routes"
)

// allPaths lists a path for all that is registered: each kind with its collections, objects and subresources, in every
// version, what is mounted beside them, and what stands for nothing.
func allPaths(all *kinds.Registry) []string {
	paths := []string{"/api", "/apis", "/apis/apps/v1", "/openapi/v3", "/extra/x", "/evil", "/",
		"/api/v1/watch", "/api/v1/watch/pods", "/api/v1/proxy/nodes/x", "/api/v1/namespaces/default/evil/x", "//api/v1//pods"}
	for _, k := range all.Served() {
		group := "/apis/" + k.GVK.Group
		if k.GVK.Group == "" {
			group = "/api"
		}
		group += "/" + k.GVK.Version
		collection := group + "/" + k.Resource
		paths = append(paths, collection)
		if k.Namespaced {
			collection = group + "/namespaces/default/" + k.Resource
			paths = append(paths, collection)
		}
		paths = append(paths, collection+"/x", collection+"/x/evil", collection+"?watch=1")
		for _, name := range slices.Sorted(maps.Keys(k.Subresources)) {
			paths = append(paths, collection+"/x/"+name, collection+"/x/"+name+"/beneath")
		}
	}
	return paths
}

// TestEveryRouteIsDecidedAndRecordedOnce tries all methods on all routes, as a user without rights and as a user with
// all rights.
func TestEveryRouteIsDecidedAndRecordedOnce(t *testing.T) {
	testkit.WithoutRace(t)
	l := &auditLog{Decision: audit.Decision{Level: audit.Metadata, Omit: []audit.Stage{audit.RequestReceived, audit.ResponseStarted}}}
	say := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	c := newCluster(t, audited(l), func(cfg *api.Config) {
		cfg.Discovery = say
		cfg.OpenAPI = say
		mount(cfg, routes.Route{Path: "/extra/"}, say)
	})
	l.take(t, 1)
	for _, allowed := range []bool{false, true} {
		c.authz.forbid = nil
		if !allowed {
			c.authz.forbid = func(auth.Attributes) bool { return true }
		}
		for _, path := range allPaths(c.cfg.Kinds) {
			for _, method := range []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "EVIL"} {
				c.authz.asked = nil
				code := c.code(method, path)
				events := l.take(t, 1)
				if len(events) != 1 || int(events[0].ResponseStatus.Code) != code {
					t.Errorf("%s %.80s: answered with %d, recorded as %+v", method, path, code, events)
				}
				if asked := len(c.authz.asked); asked != 1 && !secondQuestion(c.authz.asked) {
					t.Errorf("%s %.80s: %d decisions: %+v", method, path, asked, c.authz.asked)
				}
				if !allowed && code != http.StatusForbidden {
					t.Errorf("%s %.80s: %d for somebody who may do nothing", method, path, code)
				}
			}
		}
	}
}

// secondQuestion reports whether a stream was opened by GET, for which the right to create it is needed as well.
func secondQuestion(asked []auth.Attributes) bool {
	return len(asked) == 2 && asked[0].Verb == "get" && asked[1].Verb == "create" &&
		slices.Contains([]string{"exec", "attach", "portforward"}, asked[0].Subresource)
}

// code is that of the answer, of which nothing more is read: a watch would go on.
func (c *cluster) code(method, path string) int {
	c.t.Helper()
	res, err := http.DefaultClient.Do(c.request(method, path, ""))
	if err != nil {
		c.t.Fatal(err)
	}
	res.Body.Close()
	return res.StatusCode
}
