// Package autoscale names the metrics that a HorizontalPodAutoscaler can use without an adapter.
//
// Agents count them, the leader's autoscaler reads them, and the Compose key autoscale refers to them.
package autoscale
