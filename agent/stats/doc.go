// Package stats measures the resource usage of the node and its pods, and serves it.
//
//	GET /stats/summary      the summary, see internal/contract/nodestats; servers add ?only_cpu_and_memory=true
//	GET /stats/sample       use and traffic since a server's previous request, for the history of metrics (Sampler)
//	GET /metrics/resource   CPU and memory for Prometheus, under the kubelet's names
//	GET /metrics/cadvisor   containers and the links of pods, under cAdvisor's names and labels
//	Meter.Collect           the volumes of claims, for /metrics
//
// Requests cause a measurement at most every ten seconds. Run also measures once a minute, so the first request finds rates.
// A rate covers the time since the previous measurement, or since the container's start.
//
// Links, throttling and disk requests are read only for a request that shows them (details.go). Claims are measured in the
// background from such a request on, until none has come for ten minutes. So the first answer has no claims, and no answer
// waits for a volume. The walks over the files of pods, and those over claims, each take a twentieth of a processor at most.
//
// Run is called once. The handlers and Collect may be called concurrently.
package stats
