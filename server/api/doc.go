// Package api serves the Kubernetes API over HTTP. It turns requests into reads of the store and proposals to Raft.
// DESIGN.md gives the reasons.
//
//	ID, metrics -> recover -> open paths -> authenticate -> audit -> impersonate -> authorize -> wait for a seat -> dispatch
//	  read  -> options -> storage -> encode
//	  watch -> options -> storage -> frames
//	  write -> leader: writepath, admission, proposal
//	           else:   forward to the leader with the caller's identity
//	  route -> the place that the table of package routes names -> handler
//
// Server runs the pipeline up to the dispatch. It then calls reader, watches, connects, reviews, computed or writes.
// writes sends a write to the leader through package forward, or on the leader to the writer. All parts respond through the
// responder. One of Holt's own routes is served only if it has a row in Config.Routes (routes.go).
//
// Invariants:
//
//   - No client is served before the server has caught up once since its start: see Start.
//   - Every request except health and version is authenticated and authorized once. The same RequestInfo selects the
//     handler.
//   - A write is a read-modify-write under a revision precondition. A conflict or a change of leader repeats it. An
//     error that may come from a stale view is checked once more after Linearize.
//   - A write that may have been applied is repeated under its ID, which fsm applies once (repeat.go). The client gets
//     504 only if no leader can report the outcome in time. It has no Retry-After, because a repetition could apply twice.
//   - Limits bounds what clients can make a server hold. A request over a limit gets 429 with Retry-After.
//   - A response is cut off when its client stops reading (package stall).
//   - Meter counts every request once. The server that received a request records it in the audit log.
//   - Package storage defines resource versions, limits and selectors. This package only parses them.
//   - Stored objects are shared, so handlers change deep copies. JSON is encoded once for each revision, and protobuf
//     reuses the stored bytes (protobuf.go).
//   - A client's write updates managedFields after defaulting (fieldmanager.go). Fields that Prepare or admission set
//     have no manager.
//   - A kind has code here only where Kubernetes' protocol treats it specially: logs, streams, proxies and eviction.
//     The Leases of nodes and componentstatuses are computed here, because Holt lacks the processes that they describe.
//   - Only a Trusted user reaches the objects of package protected. The authorizer denies their names, createOne rejects
//     new objects, and request.scope leaves them out of collections. The audit log never records their bodies.
//   - Identity headers are trusted only from a TLS peer that is a server of the cluster.
//
// A Server is safe for concurrent use. No goroutine outlives its request.
package api
