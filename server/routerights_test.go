package server_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/holt-project/holt/server/registry"
	"github.com/holt-project/holt/server/routes"
)

// callers is a set of the identities that call each route. Roles other than cluster-admin are bound in the namespace default,
// which holds the objects that the requests ask for.
type callers uint

const (
	clusterAdmin callers = 1 << iota
	namespaceAdmin
	editor
	viewer
	foreignAdmin // has the role admin in another namespace
	monitor      // may get nodes/proxy and every URL, as the charts of monitoring tools ask
	withoutRoles
	node // runs none of the pods that the requests ask for
	anonymous

	// No role is enough for such a route. It needs the certificate of an administrator or a server.
	noRole   callers = 0
	editors          = clusterAdmin | namespaceAdmin | editor
	viewers          = editors | viewer
	users            = viewers | foreignAdmin | monitor | withoutRoles
	loggedIn         = users | node
	everyone         = loggedIn | anonymous
	monitors         = clusterAdmin | monitor
)

// routeRow says who may send a request. For the agent and for the endpoints of the registry, route is spelled as in its
// registration. request is a method and a path. It defaults to the route, with x for each wildcard.
type routeRow struct {
	route   string
	allowed callers
	request string
}

const (
	ownImage = "/v2/default/web/"
	// gonePod does not exist, and a node may get any such pod.
	gonePod = "default/pod/gone"
)

var serverRoutes = []routeRow{
	{"/holt/v1/ca", everyone, ""},
	{"HEAD /holt/v1/ca", everyone, ""},
	{"/holt/v1/join", everyone, "POST /holt/v1/join"}, // the handler checks the join token
	{"/holt/v1/leader", loggedIn, ""},
	{"/metrics", monitors, ""},
	{"/metrics/slis", monitors, ""},
	{"/.well-known/openid-configuration", users &^ withoutRoles, ""}, // for all service accounts
	{"/openid/v1/jwks", users &^ withoutRoles, ""},

	{"/holt/v1/renew", node, "POST /holt/v1/renew"},
	{"/holt/v1/nodekeys", node, ""},
	{"/holt/v1/sites", node, ""},
	{"/holt/v1/wake", node, "POST /holt/v1/wake"},
	{"/holt/v1/wake", noRole, "DELETE /holt/v1/wake"},
	{"/holt/v1/restic/", node, "GET /holt/v1/restic/x/config"},
	{"/holt/v1/restic/", node, "POST /holt/v1/restic/x/data/x"}, // the handler admits only the node that is running the job

	{"/holt/v1/volume-backups/list", viewers, "GET /holt/v1/volume-backups/list?namespace=default"},
	{"/holt/v1/volume-backups/list", clusterAdmin, ""},
	{"/holt/v1/volume-backups/backup", editors, "POST /holt/v1/volume-backups/backup?namespace=default"},
	{"/holt/v1/volume-backups/restore", editors, "POST /holt/v1/volume-backups/restore?namespace=default"},
	{"/holt/v1/volume-backups/dump", editors, "GET /holt/v1/volume-backups/dump?namespace=default"},
	{"/holt/v1/volume-backups/state", clusterAdmin, "POST /holt/v1/volume-backups/state?namespace=default"},
	{"/holt/v1/namespaces/points", viewers, "GET /holt/v1/namespaces/points?namespace=default"},
	{"/holt/v1/namespaces/objects", viewers, "GET /holt/v1/namespaces/objects?namespace=default"},
	{"/holt/v1/namespaces/backup", editors, "POST /holt/v1/namespaces/backup?namespace=default"},
	{"/holt/v1/namespaces/undo", editors, "POST /holt/v1/namespaces/undo?namespace=default"},
	{"/holt/v1/namespaces/continue", clusterAdmin, "POST /holt/v1/namespaces/continue?namespace=default"},
	{"/holt/v1/namespaces/forget", clusterAdmin, "POST /holt/v1/namespaces/forget?namespace=default"},
	{"/holt/v1/volume-backups/forget", clusterAdmin, "POST /holt/v1/volume-backups/forget?namespace=default"},

	{"/holt/v1/namespaces/trash", clusterAdmin, ""},
	{"/holt/v1/namespaces/trash-objects", clusterAdmin, "GET /holt/v1/namespaces/trash-objects?uid=gone"},
	{"/holt/v1/namespaces/trash-erase", clusterAdmin, "POST /holt/v1/namespaces/trash-erase?uid=gone"},
	{"/holt/v1/namespaces/images", clusterAdmin, "POST /holt/v1/namespaces/images?namespace=default&into=default&uid=gone"},
	{"/holt/v1/namespaces/images", clusterAdmin, "POST /holt/v1/namespaces/images?namespace=other&into=default&point=gone"},
	{"/holt/v1/namespaces/images", editors, "POST /holt/v1/namespaces/images?namespace=default&into=default&point=gone"},

	{"/holt/v1/overview", clusterAdmin, ""},
	{"/holt/v1/namespace-overview", viewers, "GET /holt/v1/namespace-overview?namespace=default"},
	{"/holt/v1/diagnosis", viewers, "GET /holt/v1/diagnosis?kind=pod&namespace=default&name=gone"},
	{"/holt/v1/history/changes", viewers, "GET /holt/v1/history/changes?kind=Pod&namespace=default&name=gone"},
	{"/holt/v1/history/logs", viewers, "GET /holt/v1/history/logs?app=" + gonePod},
	{"/holt/v1/console/app", viewers, "GET /holt/v1/console/app?id=" + gonePod},
	{"/holt/v1/console/drain", clusterAdmin, "GET /holt/v1/console/drain?node=gone"},
	{"/holt/v1/console/link", withoutRoles, "POST /holt/v1/console/link"}, // the other users are service accounts
	// These count as a get of the object, and show only an object that exists.
	// These leave out of their answers whatever the user may not read or write.
	{"/holt/v1/history/changes", users, ""},
	{"/holt/v1/history/metrics", users, ""},
	{"/holt/v1/console/live", users, ""},
	{"/holt/v1/console/objects", users, ""},
	{"/holt/v1/console/used-by", users, "GET /holt/v1/console/used-by?resource=secrets&namespace=default&name=gone"},
	{"/holt/v1/plan", users, "POST /holt/v1/plan"},
	{"/holt/v1/image-settings", editors, ""},
	{"/holt/v1/site-check", editors, "GET /holt/v1/site-check?namespace=default&requests=0"},
	{"/holt/v1/claim-data", editors, "GET /holt/v1/claim-data?namespace=default"},

	{"/holt/v1/status", noRole, ""},
	{"/holt/v1/history/metrics/copy", noRole, ""},
	{"/holt/v1/blobs/", noRole, "GET /holt/v1/blobs/space/" + digestOf("code")},
	{"/holt/v1/blobs/", noRole, "POST /holt/v1/blobs/space"},
	{"/holt/v1/renew/admin", noRole, "POST /holt/v1/renew/admin"},
	{"/holt/v1/members", noRole, ""},
	{"/holt/v1/members", noRole, "POST /holt/v1/members"},
	{"/holt/v1/members", noRole, "POST /holt/v1/members/transfer"},
	{"/holt/v1/members", noRole, "DELETE /holt/v1/members/s2"},
	{"/holt/v1/keys", noRole, ""},
	{"POST /holt/v1/keys", noRole, ""},
	{"GET /holt/v1/keys/ring", noRole, ""},
	{"GET /holt/v1/keys/backups", noRole, ""},
	{"POST /holt/v1/keys/marks", noRole, ""},
	{"GET /holt/v1/keys/recovery", noRole, ""},
	{"POST /holt/v1/keys/recovery", noRole, ""},
	{"DELETE /holt/v1/keys/{id}", noRole, ""},
	{"/holt/v1/alerts", noRole, ""},
	{"GET /holt/v1/alerts/outage", noRole, ""},
	{"POST /holt/v1/alerts/add", noRole, ""},
	{"POST /holt/v1/alerts/remove", noRole, ""},
	{"POST /holt/v1/alerts/test", noRole, ""},
	{"POST /holt/v1/alerts/silence", noRole, ""},
	{"POST /holt/v1/alerts/unsilence", noRole, ""},
	{"POST /holt/v1/alerts/heartbeat", noRole, ""},
	{"/holt/v1/rotation", noRole, ""},
	{"/holt/v1/rotation", noRole, "POST /holt/v1/rotation"},
	{"/holt/v1/rotation/progress", noRole, "POST /holt/v1/rotation/progress"},
	{"/holt/v1/snapshot", noRole, ""},
	{"/holt/v1/snapshot/preview", noRole, "POST /holt/v1/snapshot/preview"},
	{"/holt/v1/snapshot/restore", noRole, ""},
	{"/holt/v1/snapshot/restore", noRole, "POST /holt/v1/snapshot/restore"},
	{"/holt/v1/snapshots", noRole, ""},
	{"/holt/v1/snapshots/stored", noRole, ""},
	{"/holt/v1/upgrade", noRole, ""},
	{"/holt/v1/upgrade", noRole, "PUT /holt/v1/upgrade/nodes/n1"},

	{"/v2/", loggedIn, ""},
	{"/v2/", loggedIn, "GET /v2/_holt/platforms"},
	{"registry GET tags", viewers, "GET " + ownImage + "tags/list"},
	{"registry GET referrers", viewers, "GET " + ownImage + "referrers/" + digestOf("code")},
	{"registry GET manifests", editors, "GET " + ownImage + "manifests/1"},
	{"registry HEAD manifests", editors, "HEAD " + ownImage + "manifests/1"},
	{"registry PUT manifests", editors, "PUT " + ownImage + "manifests/2"},
	{"registry DELETE manifests", editors, "DELETE " + ownImage + "manifests/2"},
	{"registry GET blobs", editors, "GET " + ownImage + "blobs/" + digestOf("code")},
	{"registry HEAD blobs", editors, "HEAD " + ownImage + "blobs/" + digestOf("code")},
	{"registry POST blobs/uploads", editors, "POST " + uploadPath(ownImage, "")},
	{"registry GET blobs/uploads", editors, "GET " + ownImage + "blobs/uploads/0a"},
	{"registry PATCH blobs/uploads", editors, "PATCH " + ownImage + "blobs/uploads/0a"},
	{"registry PUT blobs/uploads", editors, "PUT " + ownImage + "blobs/uploads/0a"},
	{"registry DELETE blobs/uploads", editors, "DELETE " + ownImage + "blobs/uploads/0a"},
}

// agentRoutes are called through nodes/proxy.
var agentRoutes = []routeRow{
	{"/", monitors, ""},
	{"GET /healthz", monitors, ""},
	{"GET /metrics", monitors, ""},
	{"GET /metrics/cadvisor", monitors, ""},
	{"GET /metrics/probes", monitors, ""},
	{"GET /metrics/resource", monitors, ""},
	{"GET /stats/sample", monitors, ""},
	{"GET /stats/endpoints", monitors, ""},
	{"GET /stats/summary", monitors, ""},
	{"GET /configz", monitors, ""},
	{"GET /configz/{$}", monitors, ""},
	{"GET /pods", monitors, ""},
	{"GET /pods/{$}", monitors, ""},
	{"GET /runningpods", monitors, ""},
	{"GET /runningpods/{$}", monitors, ""},
	{"GET /logs/", monitors, ""},
	{"GET /logs/{namespace}/{pod}/{container}", monitors, ""},
	{"GET /containerLogs/{namespace}/{pod}/{container}", monitors, ""},

	{"GET /exec/{namespace}/{pod}/{container}", clusterAdmin, ""},
	{"POST /exec/{namespace}/{pod}/{container}", clusterAdmin, ""},
	{"GET /attach/{namespace}/{pod}/{container}", clusterAdmin, ""},
	{"POST /attach/{namespace}/{pod}/{container}", clusterAdmin, ""},
	{"GET /portForward/{namespace}/{pod}", clusterAdmin, ""},
	{"POST /portForward/{namespace}/{pod}", clusterAdmin, ""},
	{"GET /dial/{namespace}/{pod}/{port}", clusterAdmin, ""},
	{"GET /sites", clusterAdmin, ""},
	{"/podlogs/", clusterAdmin, "POST /podlogs/find"},
	{"/podlogs/", clusterAdmin, "POST /podlogs/read"},
	{"POST /volume-data/{kind}/{name}/{operation}", clusterAdmin, ""},
	{"GET /volume-data/report", clusterAdmin, ""},
	{"POST /images/settings", clusterAdmin, ""},
	{"POST /stats/activity", clusterAdmin, ""},
	{"POST /stats/check", clusterAdmin, ""},
	{"POST /volume-backups/backup", clusterAdmin, ""},
	{"POST /volume-backups/restore", clusterAdmin, ""},
	{transferRoute, clusterAdmin, "GET /volumes/folder/x/export"},
	{transferRoute, clusterAdmin, "HEAD /volumes/folder/x/export"},
	{transferRoute, clusterAdmin, "PUT /volumes/folder/x/import"},
	{transferRoute, clusterAdmin, "POST /volumes/folder/x/send"},
	// These are other spellings of the export.
	{transferRoute, clusterAdmin, "GET /metrics/../volumes/folder/x/export"},
	{transferRoute, clusterAdmin, "GET /metrics/%252e%252e/volumes/folder/x/export"},
	{transferRoute, clusterAdmin, "GET /%2576olumes/folder/x/export"},
	{transferRoute, clusterAdmin, "GET //volumes/folder/x/export"},
	// Package agent serves these two in front of the other routes. An upgrade also needs a proof that only servers have.
	{"/", clusterAdmin, "GET /holt/v1/rotation/progress"},
	{"/", clusterAdmin, "GET /holt/v1/upgrade"},
}

const transferRoute = "/volumes/{kind}/{name}/{operation}"

// methodAndPath returns the row's request.
func (r routeRow) methodAndPath() (method, path string) {
	request := r.request
	if request == "" {
		request = wildcard.ReplaceAllString(strings.TrimSuffix(r.route, "{$}"), "x")
	}
	if method, path, ok := strings.Cut(request, " "); ok {
		return method, path
	}
	return http.MethodGet, request
}

func TestWhoMayCallEachRoute(t *testing.T) {
	t.Parallel()
	c := newRightsCluster(t)
	t.Run("server", func(t *testing.T) {
		checkRowsCoverTheTable(t)
		c.checkRows(t, "", serverRoutes)
	})
	t.Run("agent", func(t *testing.T) {
		checkEachRouteHasARow(t, c.agentRoutes, agentRoutes)
		c.checkRows(t, "/api/v1/nodes/n1/proxy", agentRoutes)
	})
	t.Run("a node cannot turn its mirror pod into an ordinary pod", c.checkMirrorOpensNoImage)
}

func checkRowsCoverTheTable(t *testing.T) {
	hasRow := map[*routes.Route]bool{}
	var registryRows []routeRow
	for _, row := range serverRoutes {
		method, target := row.methodAndPath()
		path, _, _ := strings.Cut(target, "?")
		if len(routes.All.At(path)) == 0 {
			t.Errorf("the route %q is not in the table; remove its row", row.route)
		}
		hasRow[routes.All.Find(method, path)] = true
		if strings.HasPrefix(row.route, "registry ") {
			registryRows = append(registryRows, row)
		}
	}
	for i, route := range routes.All {
		if !hasRow[&routes.All[i]] {
			t.Errorf("the route %s %s has no row; add one to routerights_test.go", route.Method, route.Path)
		}
	}
	var endpoints []string
	for _, endpoint := range registry.Endpoints() {
		endpoints = append(endpoints, "registry "+endpoint)
	}
	checkEachRouteHasARow(t, endpoints, registryRows)
}

func checkEachRouteHasARow(t *testing.T, registered []string, rows []routeRow) {
	hasRow := map[string]bool{}
	for _, route := range registered {
		hasRow[route] = false
	}
	for _, row := range rows {
		if _, known := hasRow[row.route]; !known {
			t.Errorf("the route %q is not registered; remove its row", row.route)
		}
		hasRow[row.route] = true
	}
	for route, found := range hasRow {
		if !found {
			t.Errorf("the route %q has no row; decide who may call it, and add it to routerights_test.go", route)
		}
	}
}

// checkRows counts 401 and 403 as denied. An allowed request may still fail, for example because it has no body.
func (c *rightsCluster) checkRows(t *testing.T, prefix string, rows []routeRow) {
	for _, row := range rows {
		method, path := row.methodAndPath()
		for _, caller := range c.callers {
			res := caller.open(t, method, prefix+path, "")
			res.Body.Close() // a stream would go on
			denied := res.StatusCode == http.StatusUnauthorized || res.StatusCode == http.StatusForbidden
			wantAllowed := row.allowed&caller.is != 0
			if denied == wantAllowed || res.StatusCode >= http.StatusInternalServerError {
				t.Errorf("%s %s as %s: got %s, want allowed=%t", method, path, caller.name, res.Status, wantAllowed)
			}
		}
	}
}
