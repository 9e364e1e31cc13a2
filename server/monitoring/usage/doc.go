// Package usage gathers the resource usage of nodes and pods from the agents.
//
//	agents /stats/summary -> Gatherer -> metrics.k8s.io (on demand, any server)
//	                                  -> horizontalpodautoscaler (every 15 s, on the leader, while there are autoscalers)
//
// Volumes serves holt status and holt why, and Sample the history. They bound their own requests. For all else, a
// node's answer is cached for some seconds, for all callers. Each node gets one request at a time, and the total is
// bounded. So clients cannot multiply the load on agents. A node that does not answer is left out.
//
// Any goroutine may use a Gatherer. Only one goroutine runs Follow.
package usage
