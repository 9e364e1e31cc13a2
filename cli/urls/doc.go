// Package urls tells at which URLs clients outside the cluster reach a Service, an Ingress or an HTTPRoute.
//
// It gives what it can: if it cannot read the Nodes or a Gateway, the result has a placeholder or only the hosts.
package urls
