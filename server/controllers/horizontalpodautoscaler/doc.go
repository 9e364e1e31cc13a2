// Package horizontalpodautoscaler scales workloads by the resource usage of their pods, and by custom and external metrics.
//
//	usage of the pods -> replicas by each metric -> the highest -> stabilized -> limited by the policies -> scale
//
// A plan runs when an autoscaler changes, and when new usage arrives (Metrics.Changed). Neither usage nor
// recommendations are stored. The controller keeps recent recommendations in memory, in its one goroutine. A new leader
// starts with the current size as the only recommendation, as in Kubernetes.
//
// Metrics of the types Pods, Object and External come from other API servers, and so does usage if an APIService serves
// metrics.k8s.io. A plan queues its requests at the Fetcher, and runs again until all answers are there.
//
// The metrics of package autoscale come from the Follower, in rounds: every 15 seconds, and five times a second after an agent has
// reported a surge or a round has called for more pods. Each round causes a second kind of plan, which reads only those metrics,
// and writes nothing unless it scales up. So the other metrics, scaling down and the status keep Kubernetes' timing.
package horizontalpodautoscaler
