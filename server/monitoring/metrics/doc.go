// Package metrics counts a server's work, and serves it to Prometheus at /metrics.
//
//	api      -> API.Series -> Series.Began, Ended, Sent      requests, watches, responses
//	api      -> API.Admitted                                 admission
//	loops    -> Loops.Loop -> Loop.Due, Waited, Planned      control loops
//	loops    -> Scheduler                                    attempts to place pods
//	server   -> Set.Committed                                proposals
//	State, Load, Certificates                                Raft, the state machine, queues: read at scrape time
//
// Metrics that Kubernetes has keep its names and labels, so dashboards for kube-apiserver work. Holt's own metrics
// begin with holt_.
//
// Invariants:
//
//   - No client chooses a label's value. Values come from the registered kinds and from this code. Requests for unknown
//     resources are counted with empty labels. The one exception is the name of a claim in the metrics of backups. Those
//     series are read at scrape time, so they disappear along with the claim.
//   - A request costs one lookup and a few atomic additions, and allocates nothing (BenchmarkSeries). The map of
//     counters is replaced instead of locked. Values that can be read at scrape time are not counted.
//   - There is no global registry: each Set has its own.
//
// Concurrency: any goroutine may use everything here. The package starts no goroutine.
package metrics
