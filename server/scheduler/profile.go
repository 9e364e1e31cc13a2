package scheduler

import corev1 "k8s.io/api/core/v1"

// Profile is one way to choose among the nodes that admit a pod. A pod names its profile in spec.schedulerName. A pod with any
// other name is left to another scheduler. The filters are the same in all profiles.
type Profile struct {
	// Name is the value of spec.schedulerName.
	Name   string
	scores []score
}

// Packing is the name of the profile that fills nodes one after the other, so that others stay empty.
const Packing = "packing-scheduler"

// Profiles returns all profiles: Kubernetes' default scheduler, which spreads the load over the nodes, and Packing.
func Profiles() []Profile {
	return []Profile{{corev1.DefaultSchedulerName, defaultScores}, {Packing, packing}}
}
