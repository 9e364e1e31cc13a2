// Package routes has the table of the paths that a server serves besides the Kubernetes API. For each route, the table says
// who may call it and where it runs.
//
// Three packages read the table, and none of them has a list of its own:
//
//	auth               lets in the route's Callers
//	api                finds the route's handler, and limits the request as its Kind says
//	transport/forward  takes the request to the route's Place
//
// A request that matches no row reaches no handler. A server does not start if a row lacks a handler, or a handler lacks a row.
//
// The table never changes, so any goroutine may read it.
package routes
