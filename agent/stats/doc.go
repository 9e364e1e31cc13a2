// Package stats measures the resource usage of the node and its pods, and serves it.
//
//	GET /stats/summary      the summary, see internal/contract/nodes/nodestats; servers add ?only_cpu_and_memory=true
//	GET /stats/sample       use and traffic since a server's previous request, for the history of metrics (Sampler)
//	GET /metrics/resource   CPU and memory for Prometheus, under the kubelet's names
//	GET /metrics/cadvisor   containers and the links of pods, under cAdvisor's names and labels
//	Meter.Collect           the volumes of claims, for /metrics
//
// Requests cause a measurement at most every ten seconds. Run measures after 70 s without any, so the first request finds rates.
// A rate covers the time since the previous measurement, or since the container's start.
//
// Network, throttling and disk I/O counters are read only for requests that show them (details.go). Such a request also
// starts measuring PVCs in the background, until there has been no request for ten minutes. So the first response has no
// PVCs, and no response waits for a volume. Walking the files of pods takes at most 5% of a CPU, and so does walking PVCs. Only
// MeasureDisks, which is for a disk that is running short, walks without such a pause.
//
// Run is called once. The handlers and Collect may be called concurrently.
package stats
