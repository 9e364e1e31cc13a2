// Package scrapeauth decides whether a bearer token may read a node's metrics and documents. Like a kubelet, it asks the API
// with a TokenReview and a SubjectAccessReview.
//
// Invariants:
//   - The caches are bounded, and hold hashes of tokens. Denials cannot displace permissions.
//   - Few unknown tokens are reviewed at a time. They never delay a token that was allowed before.
//   - A permission lasts a minute. It is not extended while the API does not answer.
//
// Any goroutine may use an Authorizer. It starts no goroutine.
package scrapeauth
