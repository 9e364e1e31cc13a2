// Package fairness shares a bounded number of seats among flows, such as users. A Gate admits one request for each
// seat. Further requests wait in one queue for each flow.
//
//	Enter -> a seat is free, and the flow may have one more -> in
//	      -> else: the flow's queue -> a seat becomes free -> the waiting flow that has the fewest seats -> in
//	      -> the queues are full, or it takes too long -> ErrBusy
//
// A quiet flow gets a free seat or the next seat, however many requests other flows have queued. The busiest flows get
// equal shares. This is max-min fairness over seats, so a slow request counts for as long as it takes.
//
// Invariants:
//
//   - No flow has more than its share of the seats, so a new flow need not wait for the busiest flow.
//   - A flow waits only while it has its share, or while no seat is free.
//   - The requests of one flow are admitted in order.
//   - Queues are bounded, for each flow and in total. A request that leaves its queue without a seat holds nothing.
//   - A flow without a seat or a queue is forgotten.
//
// Rejected: Kubernetes' shuffle sharding. It bounds the number of queues, but two flows may share a queue. Here a flow
// costs a hundred bytes, and only while it has requests. Rejected: estimating a request's cost, because the time in the
// seat is the cost.
//
// Concurrency: any goroutine may use a Gate, which starts no goroutine. A request that need not wait only takes one
// mutex twice (BenchmarkEnter).
package fairness
