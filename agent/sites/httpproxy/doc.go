// Package httpproxy serves a routing table: it terminates TLS, matches requests to rules, and forwards them to pods.
//
// A request uses the table that is current when its headers have arrived. Changing the table, endpoints or certificates
// never closes a client's connection. The proxy writes its own framing for every request, so a backend never sees a
// client's framing.
//
// All methods of Proxy may be called concurrently. See DESIGN.md for the design decisions.
package httpproxy
