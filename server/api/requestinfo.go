package api

import (
	"net/http"
	"net/url"
	"strings"

	"k8s.io/apimachinery/pkg/api/validate/content"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/server/auth"
)

// RequestInfo is a request's method and URL, parsed as by the RequestInfo of Kubernetes' apiserver. Authorization and
// dispatch both use it.
type RequestInfo struct {
	Path string
	// Verb is the API verb of a resource request; else the method in lower case.
	Verb            string
	ResourceRequest bool

	Group, Version, Namespace, Resource, Subresource string
	// Name is the object's name. For a list or watch it is the name that a field selector requires. Authorization may allow
	// such a request although it forbids the whole list.
	Name string
	// Fields is the field selector of a list or watch, as it was written.
	Fields string
	// extra is set if the path continues after the subresource.
	extra bool
}

// namespaceSubresources are the subresources of a Namespace. Any other word after a namespace's name is a resource in it.
var namespaceSubresources = map[string]bool{"status": true, "finalize": true}

var methodVerbs = map[string]string{
	http.MethodPost: "create", http.MethodGet: "get", http.MethodHead: "get", http.MethodPut: "update",
	http.MethodPatch: "patch", http.MethodDelete: "delete",
}

// ParseRequest reads the method, path and query of a request. A path under /api or /apis that names no resource is
// a non-resource request.
func ParseRequest(method string, u *url.URL) RequestInfo {
	info := RequestInfo{Path: u.Path, Verb: strings.ToLower(method)}
	parts := splitPath(u.Path)
	if len(parts) < 3 || (parts[0] != "api" && parts[0] != "apis") {
		return info
	}
	grouped := parts[0] == "apis"
	parts = parts[1:]
	if grouped {
		if len(parts) < 3 {
			return info
		}
		info.Group = parts[0]
		parts = parts[1:]
	}
	version := parts[0]
	parts = parts[1:]
	verb := methodVerbs[method]
	if parts[0] == "watch" || parts[0] == "proxy" { // the deprecated prefixes
		if len(parts) < 2 {
			return RequestInfo{Path: info.Path, Verb: info.Verb}
		}
		verb = parts[0]
		parts = parts[1:]
	}
	info.ResourceRequest = true
	info.Version = version
	info.Verb = verb
	info.parseResource(parts)
	info.parseCollection(u)
	return info
}

func splitPath(p string) []string {
	p = strings.Trim(p, "/")
	if p == "" {
		return nil
	}
	return strings.Split(p, "/")
}

// parseResource reads namespace, resource, name and subresource.
func (i *RequestInfo) parseResource(parts []string) {
	if parts[0] == "namespaces" && len(parts) > 1 {
		i.Namespace = parts[1]
		if len(parts) > 2 && !namespaceSubresources[parts[2]] {
			parts = parts[2:]
		}
	}
	i.Resource = parts[0]
	if len(parts) > 1 {
		i.Name = parts[1]
	}
	if len(parts) > 2 && i.Verb != "proxy" {
		i.Subresource = parts[2]
	}
	i.extra = len(parts) > 3
}

// parseCollection corrects the verb of a request that names no object.
func (i *RequestInfo) parseCollection(u *url.URL) {
	if i.Name != "" {
		return
	}
	switch i.Verb {
	case "delete":
		i.Verb = "deletecollection"
	case "get":
		i.Verb = "list"
		if isTrue(u.Query(), "watch") {
			i.Verb = "watch"
		}
	}
	if i.Verb == "list" || i.Verb == "watch" || i.Verb == "deletecollection" {
		i.Fields = u.Query().Get("fieldSelector")
		i.Name = selectedName(i.Fields)
	}
}

// selectedName returns the name that a field selector requires, if that name is a valid path segment. It returns ""
// otherwise, and for a selector that cannot be parsed.
func selectedName(selector string) string {
	s, err := fields.ParseSelector(selector)
	if err != nil {
		return ""
	}
	name, ok := s.RequiresExactMatch("metadata.name")
	if !ok || len(content.IsPathSegmentName(name)) > 0 {
		return ""
	}
	return name
}

// isTrue reads a boolean query parameter as Kubernetes does: if it is present, any value except "false" and "0" is true.
func isTrue(q url.Values, name string) bool {
	v := q.Get(name)
	return q.Has(name) && v != "0" && !strings.EqualFold(v, "false")
}

// collectionVerb reports whether the request is about a collection, so that Name comes from a selector.
func (i RequestInfo) collectionVerb() bool {
	return i.Verb == "list" || i.Verb == "watch" || i.Verb == "deletecollection"
}

// write reports whether the verb may change the state.
func (i RequestInfo) write() bool {
	switch i.Verb {
	case "create", "update", "patch", "delete", "deletecollection":
		return true
	}
	return false
}

func (i RequestInfo) gvr() schema.GroupVersionResource {
	return schema.GroupVersionResource{Group: i.Group, Version: i.Version, Resource: i.Resource}
}

// attributes returns the input of the authorizer.
func (i RequestInfo) attributes(u auth.User) auth.Attributes {
	return auth.Attributes{
		User: u, Verb: i.Verb, Path: i.Path, ResourceRequest: i.ResourceRequest, Group: i.Group, Version: i.Version,
		Namespace: i.Namespace, Resource: i.Resource, Subresource: i.Subresource, Name: i.Name,
		Fields: i.Fields,
	}
}
