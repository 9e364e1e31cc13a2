// Package gateway writes the statuses of the Gateway API, and maintains a Service for each Gateway with its own address.
//
// One plan covers all objects, because Gateways and routes compete for ports and hosts. It writes only the statuses that
// differ, and leaves the entries of other controllers alone.
//
// A Reader tells the feed, the load balancers and ACME what Gateways need. It is safe for concurrent use.
package gateway
