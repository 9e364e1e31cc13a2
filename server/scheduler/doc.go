// Package scheduler binds pods to nodes. See DESIGN.md for why it works this way.
//
//	events -> clusterCache (nodes, pods, indexes) ------+
//	events -> queue (active, backoff, parked) -> pod ---+-> every node: filters, then scores -> binding
//	                                                    +-> no node: preemption, reasons -> parked
//
// Invariants:
//
//   - Every decision covers every node. There is no sampling.
//   - The cache is a function of the view, so the same view gives the same plan. Only a slow search for devices, and a
//     provisioner's earlier failures, can change a plan.
//   - A binding counts at once. The next plan reads from the view whether the write succeeded.
//   - Preemption never breaks a PodDisruptionBudget. One plan charges the budgets, and a later plan evicts the victim.
//
// A filter is one row of the table in filter.go. A score is one row in score.go. meter.go times the attempts for metrics.
// attempt.go has the steps for one pod. Package dra allocates devices.
//
// The controller that New returns belongs to the one loop that runs it. Any goroutine may call Explain.
package scheduler
