// Package pdb decides what a PodDisruptionBudget allows. The eviction API, preemption and the disruption controller all
// use it.
//
// An eviction takes one disruption from the budget's status and records the pod in status.disruptedPods. The caller
// writes the budget under a revision precondition, so concurrent evictions cannot overdraw it. The entry stays until the
// pod terminates, or for two minutes. Meanwhile the pod counts as unhealthy, and a repeated eviction costs nothing.
//
// All functions are pure. Only Spend, Settle and SetCondition change their argument.
package pdb
