// Package dns is the cluster's DNS server, which runs on every node. It answers queries for Services itself and forwards
// all other queries to upstream resolvers. It also generates each pod's resolv.conf.
//
//	pod --> proxy of the pod's node --> packed answers --> zone: Services and their endpoints
//	                                                  \--> the administrator's entries
//	                                                  \--> cache --> resolvers
//
// The server has no listener: the proxy hands it datagrams and connections. The answers follow the Kubernetes
// specification of DNS-based service discovery, version 1.1.0. The zone stores no records. It derives them from one
// Service for each question, so an update costs little and a repeated question is answered from the packed answers.
//
// # Invariants
//
//   - A question that arrives after Update or Configure has returned sees the change.
//   - Names inside the cluster's domain, and addresses of pods and Services, are never forwarded upstream.
//   - An answer either fits the size that its client accepts, or is marked as truncated.
//   - Both caches and the questions to resolvers are bounded. The caller bounds its concurrent calls.
//
// All methods of Server may be called concurrently.
package dns
