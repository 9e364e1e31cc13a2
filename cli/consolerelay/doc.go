// Package consolerelay serves the console on 127.0.0.1, and relays its requests with the credentials of a kubeconfig.
//
// Every local user can connect, so a request needs a token of this relay. Only a one-time code buys a token. Codes appear in
// no command line, and neither codes nor tokens reach a server. A foreign Host is refused, which defeats DNS rebinding.
//
// Any goroutine may use a Relay.
package consolerelay
