package routes

import "strings"

// Callers says who may call a route. Administrators and servers may call every route.
type Callers int

const (
	// Administrators admits only a client that presents the certificate of an administrator or a server. No role is enough.
	Administrators Callers = iota
	// Nodes admits the agents.
	Nodes
	// ClusterReaders admits the users who may list all resources.
	ClusterReaders
	// ByRole admits the users whose roles list the path in nonResourceURLs.
	ByRole
	// Users admits everyone who is logged in, except for nodes. The handler must authorize each object itself, and may
	// take the right to read an object for the right to read more, such as the object's past. That would be wrong for a
	// node, which may get any pod or volume that does not exist, and can then create a mirror pod with that name.
	Users
	// UsersAndNodes admits everyone who is logged in.
	UsersAndNodes
	// Anyone admits clients without credentials too, even if the cluster has turned anonymous requests off.
	Anyone
)

// Place says where a route runs.
type Place int

const (
	// Here is the server that the client has called.
	Here Place = iota
	// Leader is the leader of the cluster.
	Leader
	// Named is the server or node that the request names.
	Named
)

// Kind says which of the API's limits a request counts against.
type Kind int

const (
	// Call takes a seat, as a read of an object does.
	Call Kind = iota
	// Stream counts as one of the user's watches. Its response may take long, but it ends.
	Stream
	// Feed is like Stream, but a server that has lost its leader sends the agents away, so that they try another server.
	Feed
)

// Body says how much of a request's body is passed on to a route that does not run Here.
type Body int

const (
	// NoBody passes on nothing.
	NoBody Body = iota
	// SmallBody passes on a document that fits in memory.
	SmallBody
	// Upload passes on a file as it arrives. The handler must limit its size.
	Upload
)

// Route is a row of the table.
type Route struct {
	// Method is empty if the handler takes several methods.
	Method string
	// Path matches everything below it if it ends with a slash. A segment in braces matches any one segment.
	Path    string
	Callers Callers
	Place   Place
	Kind    Kind
	Body    Body
	// Early routes are served before the server has caught up, so that nodes can join and an administrator can find out
	// what is wrong even when there is no leader.
	Early bool
}

// Table is a list of routes. The first match wins.
type Table []Route

// Find returns the route of a request, or nil. The case of the method does not matter.
func (t Table) Find(method, path string) *Route {
	for i := range t {
		route := &t[i]
		takesMethod := route.Method == "" || strings.EqualFold(route.Method, method)
		if takesMethod && route.matches(path) {
			return route
		}
	}
	return nil
}

// At returns the routes that match the path, whatever their method is.
func (t Table) At(path string) (found []Route) {
	for _, route := range t {
		if route.matches(path) {
			found = append(found, route)
		}
	}
	return found
}

func (r *Route) matches(path string) bool {
	if strings.HasSuffix(r.Path, "/") {
		return strings.HasPrefix(path, r.Path)
	}
	pattern := r.Path
	for {
		want, patternRest, patternGoesOn := strings.Cut(pattern, "/")
		got, pathRest, pathGoesOn := strings.Cut(path, "/")
		fillsWildcard := strings.HasPrefix(want, "{") && got != ""
		if want != got && !fillsWildcard {
			return false
		}
		if !patternGoesOn || !pathGoesOn {
			return patternGoesOn == pathGoesOn
		}
		pattern = patternRest
		path = pathRest
	}
}
