// Package consolerelay serves the console on 127.0.0.1, and relays its requests with the credentials of a kubeconfig.
//
// Every local user can connect, so a request needs a token of this relay. A token is issued only in exchange for a one-time
// code. Codes never appear on a command line, and neither codes nor tokens reach a server. Requests with a foreign Host
// header are rejected, which defeats DNS rebinding.
//
// Any goroutine may use a Relay.
package consolerelay
