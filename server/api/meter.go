package api

import (
	"mime"
	"net/http"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/server/kinds"
)

// Traffic holds the labels of a request in Kubernetes' metrics. The registered kinds bound the set of values, so clients
// cannot create new series at will.
type Traffic struct {
	// Verb is GET, LIST, WATCH, POST, PUT, PATCH, APPLY, DELETE, DELETECOLLECTION, CONNECT or other.
	Verb                     string
	Group, Version, Resource string
	// Subresource is the subresource, or the path label of a non-resource request.
	Subresource string
	// Scope is resource, namespace or cluster. It is empty for a non-resource request.
	Scope string
	// DryRun is set for a write that is a dry run.
	DryRun bool
	// LongRunning is set for a stream, which stays open as long as the client wants.
	LongRunning bool
}

// Meter counts requests. Its methods must be cheap and safe for concurrent use.
type Meter interface {
	// Series returns the counters for requests with these labels.
	Series(Traffic) Series
	// Admitted records the duration of one admission phase ("admit", "validate") of a write, and whether it rejected the
	// write.
	Admitted(phase, operation string, rejected bool, took time.Duration)
}

// Series counts requests of one kind.
type Series interface {
	// Began is called when a request's kind is known, and Ended when it is answered.
	Began()
	Ended(code int, bytes int64, took time.Duration)
	// Sent records one watch event.
	Sent(bytes int)
}

// unmetered counts nothing.
type unmetered struct{}

func (unmetered) Series(Traffic) Series                        { return unmetered{} }
func (unmetered) Admitted(string, string, bool, time.Duration) {}
func (unmetered) Began()                                       {}
func (unmetered) Ended(int, int64, time.Duration)              {}
func (unmetered) Sent(int)                                     {}

// verbs maps the API's verbs to their labels in Kubernetes' metrics.
var verbs = map[string]string{
	"get": "GET", "list": "LIST", "watch": "WATCH", "create": "POST", "update": "PUT", "patch": "PATCH", "delete": "DELETE",
	"deletecollection": "DELETECOLLECTION", "head": "GET", "post": "POST", "put": "PUT",
}

const verbOther = "other"

// traffic returns the labels of a request. k is the kind of its resource, or nil.
func traffic(r *http.Request, i RequestInfo, k *kinds.Kind) Traffic {
	t := Traffic{Verb: verbs[i.Verb]}
	if t.Verb == "" {
		t.Verb = verbOther
	}
	switch {
	case !i.ResourceRequest:
		t.Subresource = pathLabel(i.Path)
		return t
	case k == nil:
		return t
	}
	t.Group = k.GVK.Group
	t.Version = k.GVK.Version
	t.Resource = k.Resource
	t.Scope = scopeOf(i)
	t.LongRunning = i.Verb == "watch"
	if sub, ok := k.Subresources[i.Subresource]; ok {
		t.Subresource = i.Subresource
		t.LongRunning = sub.Streams()
		if sub.Streams() {
			t.Verb = "CONNECT"
		}
	}
	if i.Verb == "patch" && isApply(r) {
		t.Verb = "APPLY"
	}
	t.DryRun = i.write() && strings.Contains(r.URL.RawQuery, "dryRun=")
	return t
}

// isApply reports whether a patch is a server-side apply.
func isApply(r *http.Request) bool {
	media, _, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	return err == nil && types.PatchType(media) == types.ApplyYAMLPatchType
}

func scopeOf(i RequestInfo) string {
	switch {
	case i.Name != "", i.Verb == "create":
		return "resource"
	case i.Namespace != "":
		return "namespace"
	}
	return "cluster"
}

// roots are the path prefixes under which non-resource requests are counted.
var roots = []string{"/healthz", "/livez", "/readyz", "/version", "/metrics", "/openapi/v2", "/openapi/v3", "/apis", "/api", "/holt/v1"}

func pathLabel(path string) string {
	if i := slices.IndexFunc(roots, func(root string) bool { return under(path, root) }); i >= 0 {
		return roots[i]
	}
	return ""
}
