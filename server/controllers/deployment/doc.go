// Package deployment rolls a Deployment's pods from one template to the next, through ReplicaSets.
//
//	template -> hash -> new ReplicaSet;  old ReplicaSets shrink as the new pods become available
//
// A plan claims the ReplicaSets, and finds or creates the ReplicaSet of the current template. It scales within maxSurge
// and maxUnavailable, or recreates. Then it trims the history and writes the status. Each plan takes one step, and its
// write triggers the next plan.
//
// While a guard is trying the new ReplicaSet or has rejected it, the old ones keep all replicas. The template is never
// rewritten, because Argo CD or Flux would put it back. The status remembers which pod specs were rejected, and a later ReplicaSet
// with such a spec is marked, so that its trial asks for proof.
//
// A finished replica of a Compose service counts as available, so a rollout goes on past it. The record of such replicas belongs to
// one revision of a ReplicaSet, and a return to an earlier template drops it.
//
// The controller holds no state.
package deployment
