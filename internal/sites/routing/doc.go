// Package routing holds the routing table of a node's sites. Ingresses and the Gateway API translate to the table, and
// agent/sites/httpproxy serves it.
//
// A table is plain data, and must not be modified once it has been passed to the proxy. It refers to endpoints and
// certificates by key, so those can change without a new table. The zero value of every setting turns the setting off.
package routing
