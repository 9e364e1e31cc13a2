package registry

import (
	"net/http"
	"regexp"
	"strings"

	"github.com/holt-project/holt/internal/contract/workloads/images"
)

// paths splits a path into repository, endpoint and last part. The repository is greedy, so it may contain a word
// such as "blobs".
var paths = regexp.MustCompile(`^/v2/(.+)/(blobs/uploads|blobs|manifests|tags|referrers)/([^/]*)$`)

// route is a handler, and the verb that its user needs on imagetags.
type route struct {
	verb  string
	serve func(*Registry, *call) error
}

var routes = map[string]route{
	"GET blobs":            {"get", (*Registry).getBlob},
	"HEAD blobs":           {"get", (*Registry).getBlob},
	"POST blobs/uploads":   {"create", (*Registry).beginUpload},
	"GET blobs/uploads":    {"create", (*Registry).continueUpload},
	"PATCH blobs/uploads":  {"create", (*Registry).continueUpload},
	"PUT blobs/uploads":    {"create", (*Registry).continueUpload},
	"DELETE blobs/uploads": {"create", (*Registry).continueUpload},
	"GET manifests":        {"get", (*Registry).getManifest},
	"HEAD manifests":       {"get", (*Registry).getManifest},
	"PUT manifests":        {"create", (*Registry).putManifest},
	"DELETE manifests":     {"delete", (*Registry).deleteManifest},
	"GET tags":             {"list", (*Registry).listTags},
	"GET referrers":        {"list", (*Registry).listReferrers},
}

// target is what a method and a path ask for.
type target struct {
	route
	ref images.Reference
	// upload is the ID of an upload.
	upload string
}

// parseTarget finds the route and the reference of a request. Do not use the target on error.
func parseTarget(method, path string) (t target, err error) {
	m := paths.FindStringSubmatch(path)
	if m == nil || (m[2] == "tags" && m[3] != "list") {
		return t, newError(http.StatusNotFound, "UNSUPPORTED", "the registry has no such path; to list the images, run kubectl get imagetags -A")
	}
	endpoint := m[2]
	last := m[3]
	t.route = routes[method+" "+endpoint]
	if t.serve == nil {
		return t, newError(http.StatusMethodNotAllowed, "UNSUPPORTED", "the registry does not support %s on %s", method, endpoint)
	}
	t.ref.Namespace, t.ref.Name, _ = strings.Cut(m[1], "/")
	if err := t.ref.Validate(); err != nil {
		return t, newError(http.StatusBadRequest, "NAME_INVALID", "a repository must have the form NAMESPACE/NAME: %v", err)
	}
	switch {
	case endpoint == "blobs/uploads":
		t.upload = last
	case endpoint == "manifests" && last != "" && !strings.Contains(last, ":"):
		t.ref.Tag = last
		if err := t.ref.Validate(); err != nil && method == http.MethodPut { // other methods do not find such a tag
			return t, newError(http.StatusBadRequest, "MANIFEST_INVALID", "%v", err)
		}
	case endpoint != "tags":
		t.ref.Digest = last
		err = checkDigest(last)
	}
	return t, err
}

func checkDigest(digest string) error {
	if !images.IsDigest(digest) {
		return newError(http.StatusBadRequest, "DIGEST_INVALID", "%.80q is not a valid digest: expected sha256: followed by 64 hexadecimal digits", digest)
	}
	return nil
}
