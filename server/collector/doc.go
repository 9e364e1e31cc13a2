// Package collector gathers what the agents measure. A server has one Collector, and nothing else on it polls the agents, so the
// guard, the status, the alerts, the autoscaler and the charts all see the same requests.
//
//	agents -> Collector -> Subscription:  the traffic of routes and Services, and the use of nodes (charts, status, alerts)
//	                    -> CountVisitors: the same for one namespace and one moment (holt deploy)
//	                    -> FollowTraffic: the requests to each endpoint in one namespace (trials, autoscalers)
//	                    -> Summaries:     the present use of CPU, memory and disks (metrics.k8s.io, the console, status)
//
// Invariants:
//
//   - A node is asked only when a subscriber wants a round, so each subscriber sets its own rate and an unused Collector is free.
//   - Subscribers share recent answers, and a node gets one request at a time for each question. Many subscribers therefore cost
//     about as much as the fastest one.
//   - Every Subscription gets all counts exactly once, no matter which subscriber has asked the node.
//   - A request belongs to the Collector, not to the subscriber that caused it. A subscriber that gives up loses no counts for the others.
//
// All methods of a Collector may be called concurrently.
package collector
