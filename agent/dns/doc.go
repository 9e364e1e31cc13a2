// Package dns answers the names of Services on every node, and asks resolvers for all other names. It also writes the
// resolv.conf of pods.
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
//   - Names inside the cluster's domain, and addresses of pods and Services, are never asked upstream.
//   - An answer fits what its client can take, or says that it is truncated.
//   - Both caches and the questions to resolvers are bounded. The caller bounds its concurrent calls.
//
// All methods of Server may be called concurrently.
package dns
