// Package admin takes administrative requests to the leader and writes their responses. Membership changes, key
// rotations and restores all use it, so they behave alike during an election:
//
//   - The server that the client has called waits up to ten seconds for a leader, then responds with 503.
//   - It repeats the request only if the previous attempt has certainly changed nothing.
//   - If the leader is lost after it may have received the whole request, the response is 504.
//   - A forwarded request is never forwarded again.
//
// Writes of objects have their own forwarder in package api. They carry a request ID, so they can be repeated even when
// their outcome is unknown.
//
// Holt's own routes also use this package to take a seat (seat.go), and to end the stream of a deleted account (account.go).
//
// Any goroutine may use a Forwarder.
package admin
