// Package waker asks the servers to wake the apps that this node's proxies have clients for, and tells them about surges.
//
// The proxies repeat their requests while clients are waiting, so the package itself retries nothing. It sends at most one request
// at a time for each Service, and none for a Service that is not asleep. It reports at most two surges a second for each namespace.
// All methods may be called concurrently.
package waker
