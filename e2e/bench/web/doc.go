// Command web measures the proxy of sites beside HAProxy and nginx, and how soon a new Ingress answers on all nodes.
//
// It needs haproxy, nginx, h2load and taskset, and root for the local cluster. docs/develop/benchmark-method.md has the method.
package main
