// Package routing holds the routing table of a node's sites. Ingresses and the Gateway API translate to the table, and
// agent/sites/httpproxy serves it.
//
// A table is plain data, and nothing in it may change after the proxy got it. Endpoints and certificates are referred to
// by key, so they change without a new table. The zero value of every setting turns the setting off.
package routing
