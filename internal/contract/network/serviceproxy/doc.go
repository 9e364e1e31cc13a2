// Package serviceproxy has the labels that hide an object from the agents' proxy, as they hide it from kube-proxy.
//
// The proxy and the diagnosis of a Service both ask here, so the two cannot differ. The functions only read their arguments.
package serviceproxy
