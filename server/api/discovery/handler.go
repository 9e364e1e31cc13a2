package discovery

import (
	"net/http"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/server/api/catalog"
	"github.com/holt-project/holt/server/api/document"
	"github.com/holt-project/holt/server/kinds"
)

const (
	rootCore   = "/api"
	rootGroups = "/apis"

	typeJSON       = "application/json"
	typeAggregated = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
)

// Docs serves the documents of discovery.
type Docs struct {
	// core and named are the built-in group versions under the two roots.
	core, named []groupVersion
	catalog     catalog.Source
	cache       document.Cache
}

// New returns the documents of the built-in kinds and of a catalog.
func New(builtin *kinds.Registry, source catalog.Source) *Docs {
	d := &Docs{catalog: source}
	for _, gv := range builtinVersions(builtin) {
		if gv.name.Group == "" {
			d.core = append(d.core, gv)
		} else {
			d.named = append(d.named, gv)
		}
	}
	return d
}

// ServeHTTP answers /api, /apis and the documents below them.
func (d *Docs) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	path := strings.TrimSuffix(r.URL.Path, "/")
	gvs := d.core
	hash := ""
	if strings.HasPrefix(path, rootGroups) {
		// If the server cannot catch up in time, the catalog comes from its own state, which may be
		// stale.
		c := d.catalog(r.Context())
		gvs = merge(d.named, c)
		hash = c.Hash()
	}
	content := legacyAt(path, gvs)
	if content == nil {
		document.NotFound(w, r)
		return
	}
	mediaType := negotiate(r, path == rootCore || path == rootGroups)
	switch mediaType {
	case "":
		document.NotAcceptable(w, typeJSON, typeAggregated)
		return
	case typeAggregated:
		content = func() any { return aggregated(gvs) }
	}
	doc, err := d.cache.Get(path+" "+mediaType, hash, func() (*document.Document, error) { return document.JSON(mediaType, content()) })
	if err != nil {
		document.WriteError(w, apierrors.NewInternalError(err))
		return
	}
	doc.ServeHTTP(w, r)
}

// legacyAt returns the function that builds the legacy document of a path, or nil for an unknown path.
func legacyAt(path string, gvs []groupVersion) func() any {
	switch path {
	case rootCore:
		return func() any { return apiVersions(gvs) }
	case rootGroups:
		return func() any { return &metav1.APIGroupList{TypeMeta: typeMeta("APIGroupList"), Groups: apiGroups(gvs)} }
	}
	_, name, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	if i := slices.IndexFunc(gvs, func(gv groupVersion) bool { return gv.name.String() == name }); i >= 0 {
		return func() any {
			return &metav1.APIResourceList{TypeMeta: typeMeta("APIResourceList"), GroupVersion: name, APIResources: gvs[i].resources()}
		}
	}
	if i := slices.IndexFunc(gvs, func(gv groupVersion) bool { return gv.name.Group == name }); i >= 0 && name != "" {
		return func() any {
			group := apiGroups(gvs[i:])[0]
			group.TypeMeta = typeMeta("APIGroup")
			return &group
		}
	}
	return nil
}

// negotiate returns the media type of the response, or "" if none is acceptable. Only the roots have the aggregated form.
func negotiate(r *http.Request, root bool) string {
	for _, accepted := range document.Accepted(r) {
		if accepted.Name != typeJSON && accepted.Name != "application/*" && accepted.Name != "*/*" {
			continue
		}
		p := accepted.Params
		switch {
		case p["as"] == "":
			return typeJSON
		case root && p["as"] == "APIGroupDiscoveryList" && p["g"] == "apidiscovery.k8s.io" && p["v"] == "v2":
			return typeAggregated
		}
	}
	return ""
}
