// Package relay connects a client to a node's agent, through the agent to a pod, or to another API server.
// Bytes pass unchanged in both directions until either end closes.
//
// Invariants:
//
//   - Credentials and impersonation headers are not passed on.
//   - A relay ends with its request's context, also after the connection was hijacked.
//   - Over HTTP/2, a response ends when the target has ended it, even if the client has not finished its upload.
//   - Each direction holds one buffer of a fixed size.
//
// Any goroutine may call the functions.
package relay
