package replicaset

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// A template with a nodeName can make its node reject every pod. Without a pause, the pods would fill the agent's memory.
const (
	// freeRejections is how many rejections in a row cause no pause. Each further rejection adds a second.
	freeRejections = 10
	// keptRejections is how many rejected pods stay, for their messages. So it also bounds the pause.
	keptRejections = 20
	// rejectionMemory is the age of the newest rejected pod at which the pauses end.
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

// undecided counts the pods that have passed no scheduler, and wait for their node's admission.
func (r *replicas) undecided() (count int) {
	for _, pod := range r.active {
		if r.rs.Spec.Template.Spec.NodeName != "" && pod.Status.PodIP == "" {
			count++
		}
	}
	return count
}

// allowance is how many pods the plan may create. While nodes reject all new pods, it is one pod after each pause.
func (r *replicas) allowance() int {
	if len(r.rejected) <= freeRejections || r.now.Sub(r.rejected[0].CreationTimestamp.Time) > rejectionMemory {
		return burst
	}
	newest := r.rejected[0].CreationTimestamp.Time
	inRow := r.rejected
	for _, pod := range r.active {
		if pod.CreationTimestamp.After(newest) {
			newest = pod.CreationTimestamp.Time
		}
		for pod.Status.PodIP != "" && len(inRow) > 0 && inRow[len(inRow)-1].CreationTimestamp.Before(&pod.CreationTimestamp) {
			inRow = inRow[:len(inRow)-1] // a node has admitted a newer pod
		}
	}
	if len(inRow) <= freeRejections {
		return burst
	}
	if next := newest.Add(time.Duration(len(inRow)-freeRejections) * time.Second); r.now.Before(next) {
		r.plan.At(next)
		return 0
	}
	r.plan.Report(r.resource, r.stored, corev1.EventTypeWarning, "BackOff",
		fmt.Sprintf("Nodes reject the new pods (%s), so they are created one at a time", inRow[0].Status.Reason))
	return 1
}
