// Package client is a small client of the Kubernetes API, for agents and commands.
//
// A Client knows several servers. It uses one server until that server fails, and then the next. It repeats a request
// on another server only if the request is a read, is idempotent, or was certainly not carried out.
// Return takes it back to its first server.
//
// The timeouts of connects, TLS handshakes and pings start at one second, so a dead server is left quickly. They grow
// for a server that answers slowly or too late, and shrink back with time. A stall of the client itself does not use them up.
// Agents repeat a failed request themselves. Commands do not, so they use NewWithTimeout, which also outlasts a stalled
// server and a move of the virtual IP.
//
// Only a client of NewWithProxy uses a proxy. TLS runs from end to end, so the proxy sees neither credentials nor data.
//
// A Cache keeps a local copy of a collection by list and watch. After the loss of a server it resumes at its last
// revision, and never goes back in time.
//
// Any goroutine may use a Client or a Cache. Objects in a Cache are shared and must not be changed.
package client
