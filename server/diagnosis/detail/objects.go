package detail

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/protected"
	"github.com/holt-project/holt/server/transport/admin"
)

// ObjectsPath answers a GET with Objects. The parameters namespace and search are optional.
const ObjectsPath = "/holt/v1/console/objects"

const maxFound = 20

// unsearched are the resources that a search skips, besides workloads: nodes are in the live stream, and the others only
// repeat the names of the objects that they belong to.
var unsearched = []string{"nodes", "events", "endpoints", "endpointslices.discovery.k8s.io", "controllerrevisions.apps",
	"leases.coordination.k8s.io"}

// ServeObjects serves ObjectsPath. It counts and finds only the objects that the user may list.
func (h *Handler) ServeObjects(w http.ResponseWriter, r *http.Request, user auth.User) {
	h.serveQuery(w, r, user, func(v fsm.View, query url.Values, may rights.May) {
		admin.WriteJSON(w, http.StatusOK, survey(v, query.Get("namespace"), strings.ToLower(query.Get("search")), may))
	})
}

func survey(v fsm.View, namespace, search string, may rights.May) Objects {
	counts := map[string]int{}
	var found []fsm.Key
	for o := range v.All() {
		elsewhere := namespace != "" && o.Namespace != "" && o.Namespace != namespace
		if elsewhere || o.Resource == kinds.TrashStore {
			continue
		}
		// The first question is the same for a whole resource, so it saves one authorization for each namespace.
		if !may.List(o.Resource, "") && !may.List(o.Resource, o.Namespace) {
			continue
		}
		if protected.Hidden(o.Key) && !may("get", o.Key) {
			continue
		}
		counts[o.Resource]++
		matches := search != "" && strings.Contains(strings.ToLower(o.Name), search)
		if matches && apps.ID(o.Key) == "" && !slices.Contains(unsearched, o.Resource) {
			found = append(found, o.Key)
		}
	}
	out := Objects{Counts: map[string]int{}}
	for resource, count := range counts {
		out.Counts[holtapi.GroupResource(resource).String()] = count
	}
	slices.SortStableFunc(found, func(a, b fsm.Key) int { return cmp.Compare(len(a.Name), len(b.Name)) })
	for _, key := range found[:min(len(found), maxFound)] {
		out.Found = append(out.Found, key.Namespace+"/"+holtapi.GroupResource(key.Resource).String()+"/"+key.Name)
	}
	return out
}
