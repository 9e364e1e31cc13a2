// Package netpolicy compiles NetworkPolicies and decides which connections they allow. It knows nothing about nftables or
// watches, so agents and servers can share it and always reach the same verdict.
//
// An agent feeds a Model with policies, namespaces, pods and nodes, and agent/networkpolicy translates the model into kernel
// rules. A server uses a Judge to explain to holt why which policy blocks a connection.
//
// The fields of Policy, Rule and Endpoint are exported for reading only. A Policy never changes, so any goroutine may use it.
// A Model has no lock: calls that only read may overlap, but the caller must keep changes apart from all other calls.
// The set of touched addresses is separate state, which only Touch, Touched, ClearTouched and the changes use.
package netpolicy
