// Package forward passes a request on to the leader, or to another server or node. It serves both the writes of objects and
// Holt's own routes, so they behave alike during an election.
//
//	forwarder.go  OnLeader repeats a job until a leader has done it, or a leader is overdue
//	send.go       Send makes one attempt, and relays the response
//	caller.go     the headers that say on whose behalf a request is made
//	route.go      Serve takes one of Holt's own routes to its place in the table of package routes
//
// Invariants:
//
//   - A forwarded request carries its caller, and the server that receives it authorizes that caller again. The client's
//     credentials and impersonation headers are not passed on.
//   - A forwarded request is never forwarded again. The server that the client has called does all the retrying.
//   - A request to a route is repeated only if it is a GET, or if the previous attempt has certainly changed nothing. If the
//     leader is lost after it may have received the whole request, the response is 504. The writes of package api carry a
//     request ID, so they are repeated even then.
//   - A response ends when the target has ended it, even if the client has not finished its upload. See CancelOnClose.
//   - A response that is cut short aborts the client's stream, so it never looks complete.
//
// Any goroutine may use a Forwarder.
package forward
