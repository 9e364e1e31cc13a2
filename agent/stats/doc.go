// Package stats measures the resource usage of the node and its pods, and serves it.
//
//	GET /stats/summary      the summary that servers gather, see internal/contract/nodestats
//	GET /metrics/resource   the same for Prometheus, under the kubelet's names
//	GET /metrics/cadvisor   the containers alone, under cAdvisor's names and labels
//
// Requests cause a measurement at most every ten seconds. Run also measures once a minute, so the first request finds rates.
// A rate covers the time since the previous measurement, or since the container's start.
//
// Run takes one goroutine. The handlers may be called concurrently.
package stats
