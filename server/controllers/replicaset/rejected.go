package replicaset

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// A node can reject every pod of a template that sets nodeName. Without a delay, the replacements would fill the agent's
// memory.
const (
	// freeRejections is how many consecutive rejections cause no delay. Each further rejection adds a second.
	freeRejections = 10
	// keptRejections is how many rejected pods are kept so that users can read their messages. It also bounds the delay.
	keptRejections = 20
	// rejectionMemory is how old the newest rejected pod must be for the delay to be lifted.
	rejectionMemory = time.Minute
)

// dropRejected leaves the newest rejected pods in r.rejected, newest first, and deletes the other rejected pods.
func (r *replicas) dropRejected() {
	slices.SortStableFunc(r.rejected, func(a, b *corev1.Pod) int { return b.CreationTimestamp.Compare(a.CreationTimestamp.Time) })
	kept := min(len(r.rejected), keptRejections)
	for _, pod := range r.rejected[kept:min(len(r.rejected), kept+burst)] {
		r.plan.Delete("pods", pod)
	}
	r.rejected = r.rejected[:kept]
}

// awaitingAdmission counts the pods that bypassed the scheduler and that their node has not admitted yet.
func (r *replicas) awaitingAdmission() (count int) {
	for _, pod := range r.active {
		if r.rs.Spec.Template.Spec.NodeName != "" && pod.Status.PodIP == "" {
			count++
		}
	}
	return count
}

// allowance returns how many pods the plan may create. While nodes reject all new pods, it allows one after each delay.
func (r *replicas) allowance() int {
	if len(r.rejected) <= freeRejections || r.now.Sub(r.rejected[0].CreationTimestamp.Time) > rejectionMemory {
		return burst
	}
	newest := r.rejected[0].CreationTimestamp.Time
	consecutive := r.rejected
	for _, pod := range r.active {
		if pod.CreationTimestamp.After(newest) {
			newest = pod.CreationTimestamp.Time
		}
		for pod.Status.PodIP != "" && len(consecutive) > 0 && consecutive[len(consecutive)-1].CreationTimestamp.Before(&pod.CreationTimestamp) {
			consecutive = consecutive[:len(consecutive)-1] // a node has admitted a newer pod
		}
	}
	if len(consecutive) <= freeRejections {
		return burst
	}
	if next := newest.Add(time.Duration(len(consecutive)-freeRejections) * time.Second); r.now.Before(next) {
		r.plan.At(next)
		return 0
	}
	r.plan.Report(r.resource, r.stored, corev1.EventTypeWarning, "BackOff",
		fmt.Sprintf("Nodes keep rejecting the new pods (%s), so they are created one at a time", consecutive[0].Status.Reason))
	return 1
}
