// Package usage presents the resource usage of nodes and pods in the form of Kubernetes' metrics API.
//
//	collector -> Gatherer -> metrics.k8s.io (on demand, any server)
//	                      -> horizontalpodautoscaler (every 15 s, on the leader, while there are autoscalers)
//
// A node that does not respond is left out. Any goroutine may use a Gatherer, but only one runs Follow.
package usage
