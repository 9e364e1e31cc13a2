// Package httpproxy serves a routing table: it terminates TLS, matches requests to rules, and forwards them to pods.
//
// A request uses the table that is in force when its headers have arrived. A change of the table, of endpoints or of
// certificates closes no client's connection. The proxy frames every request anew, so a backend never sees a client's framing.
//
// All methods of Proxy may be called concurrently. DESIGN.md has the reasons.
package httpproxy
