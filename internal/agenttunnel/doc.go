// Package agenttunnel lets servers reach an agent that cannot be dialed, as behind NAT.
//
// The agent dials the server's API port with its certificate, and asks for Protocol in the TLS handshake. The server then opens
// yamux streams on that connection, and the agent serves each like a connection to its own port. The streams have their own TLS,
// so a tunnel gives neither side any right that it would not have anyway.
//
// With AddressProtocol, the server only tells the agent which address its connection came from.
//
// Any goroutine may use everything here.
package agenttunnel
