// Package ingress translates Ingresses into routes. Agents serve the routes. Servers run the same code to choose the
// objects that agents get, and to report problems.
//
// All functions are pure, and none modifies its input. An Ingress can reach only the Services and Secrets in its own
// namespace, except that its auth-url may point to any Service that allows it. If Holt cannot enforce an access rule, it
// closes the Ingress's routes, which means that they all return 503.
//
// Access rules belong to a host and a path, so they also apply when another Ingress of the namespace serves the request.
// hostaccess.go collects them for each host, and guard.go selects those of a path as ingress-nginx does.
package ingress
