// Package waker asks the servers to wake the apps that this node's proxies have clients for.
//
// The proxies repeat their requests while clients are waiting, so the package itself retries nothing. It sends at most one request
// at a time for each Service, and none for a Service that is not asleep. All methods may be called concurrently.
package waker
