// Package aggregator connects a server to the other API servers that APIServices name.
//
// Every server runs one monitor for each such APIService. The monitor fetches the discovery and OpenAPI documents, so a
// client's request for the merged documents never reaches another API server. The leader's results become the
// Available conditions. A cluster without APIServices runs no monitor.
//
// Invariants:
//
//   - An APIService replaces a built-in group version only if its kinds are computed, as those of metrics.k8s.io are.
//   - Requests carry a certificate of the front proxy's CA, which Holt's own API does not trust.
//   - The cluster's own requests are bounded in time and size.
//
// Any goroutine may use an Aggregator.
package aggregator
