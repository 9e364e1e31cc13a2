// Package serviceclient gives a server HTTPS clients for webhooks and other API servers, by URL or by Service.
//
// A server has no pod network. So a request for a Service goes to a ready endpoint through the agent of its node.
//
// Invariants:
//
//   - Each request reads the current endpoints. A kept connection is used only while its endpoint is ready.
//   - A request that got no connection goes to the next endpoint. A request that may have arrived is repeated only if
//     it is a GET or HEAD, or if Idempotent has marked it.
//   - A Service's certificate must be valid for NAME.NAMESPACE.svc.
//   - Redirects are not followed. The request's context is the only limit on the time of a response.
//   - The numbers of clients and of idle connections are bounded.
//
// Any goroutine may use a Pool and its clients.
package serviceclient
