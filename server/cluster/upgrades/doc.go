// Package upgrades serves the routes of holt upgrade on a server. It checks a binary that is to replace this server, and
// locates any other server or node for package forward. Package internal/upgrade replaces the binary.
//
// Before a binary is staged or run, the server asks all servers for their public keys, so a key that is configured on
// one server applies to every machine.
//
// Only an administrator with a certificate may use the routes. Any goroutine may use the handler.
package upgrades
