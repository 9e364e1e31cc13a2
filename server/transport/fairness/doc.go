// Package fairness shares what a server has a bounded amount of. FlowOf assigns each user to a tenant: all service accounts
// of a namespace are one tenant, all administrators are another, and every other user is its own. Tenants get equal shares,
// and so do the users within a tenant.
//
//   - A Gate (gate.go) has seats for requests, which wait in a queue if no seat is free.
//   - Streams (streams.go) has seats for responses that never end. If no seat is free, it evicts a stream.
//   - A Quota (quota.go) counts an amount, such as bytes. Nothing waits for it.
//
// All three apply the same rule, which is in ledger.go. A user has a fixed maximum, but a tenant does not, so a tenant that
// is alone can use every seat. Two reserves come on top of the seats. One is for tenants that hold little, so that they need
// not wait for a tenant that keeps its seats for long. The other is for administrators.
//
//	Enter -> the rule allows one more seat -> in
//	      -> else: the user's queue -> a seat becomes free -> the waiting tenant that has the fewest seats
//	                                                       -> its waiting user that has the fewest seats -> in
//	      -> the queues are full, or it takes too long -> ErrBusy
//
// This is max-min fairness over seats, so a slow request counts for as long as it takes.
//
// Invariants:
//
//   - No user holds more than Share, and all users together hold at most Seats and twice the Reserve.
//   - A request waits only while the rule allows its user no further seat.
//   - The requests of one user are admitted in order.
//   - Queues are bounded, for each user and in total. A request that leaves its queue without a seat holds nothing.
//   - A stream or a place in the queue is only taken from a tenant, or from a user of the same tenant, that has at least
//     two more than the newcomer. So the loser cannot take it back, and clients that reconnect reach a balance.
//   - A user or tenant without a seat or a queue is forgotten.
//
// Rejected: Kubernetes' shuffle sharding. It bounds the number of queues, but two flows may share a queue. Here a flow
// costs a few hundred bytes, and only while it has requests. Rejected: estimating a request's cost, because the time in the
// seat is the cost. Rejected: a fixed maximum for each namespace, which would slow down a cluster that has only one.
//
// Concurrency: any goroutine may use these types, which start no goroutine. A request that need not wait only takes one
// mutex twice (BenchmarkEnter).
package fairness
