// Package ingress translates Ingresses into routes. Agents serve the routes. Servers run the same code to choose the
// objects that agents get, and to report problems.
//
// All functions are pure, and none changes its input. An Ingress reaches only Services and Secrets of its own namespace,
// and by auth-url a Service that allows it. A rule about access that cannot be followed closes the Ingress's routes.
package ingress
