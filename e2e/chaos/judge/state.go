package judge

import (
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
)

// State is the cluster at one moment.
type State struct {
	// Desired is the number of pods by the beginning of their names. The pods of Jobs count once they have succeeded.
	Desired map[string]int
	// Pods and Deployments are in the API.
	Pods        []Pod
	Deployments []appsv1.Deployment
	// Containers run on the hosts.
	Containers []Container
	Traces     []Trace
}

// Trace is a cgroup or a folder that a host keeps for a pod.
type Trace struct{ UID, Node, Path string }

// Differences returns how the actual state differs from the desired state.
func (s State) Differences() (out []string) {
	counts := map[string]int{}
	for workload := range s.Desired {
		counts[workload] = 0
	}
	for _, p := range s.Pods {
		want := 1
		got := 0
		if p.Class == Job && (p.Phase == corev1.PodSucceeded || p.Phase == corev1.PodFailed) {
			want = 0
		} else if !p.Ready || p.Class == Job {
			out = append(out, fmt.Sprintf("pod %s is %s, ready=%t", p, p.Phase, p.Ready))
		}
		for _, c := range s.Containers {
			if c.Pod.UID == p.UID && c.Pod.Node == p.Node {
				got++
			}
		}
		if got != want {
			out = append(out, fmt.Sprintf("pod %s is %s, and runs %d containers", p, p.Phase, got))
		}
		if p.Class != Job || p.Phase == corev1.PodSucceeded {
			counts[p.Workload()]++
		}
	}
	for workload, n := range counts {
		if n != s.Desired[workload] {
			out = append(out, fmt.Sprintf("%s has %d pods, want %d", workload, n, s.Desired[workload]))
		}
	}
	out = append(out, s.wrongStatuses()...)
	for _, c := range s.Containers {
		if !s.places(c.Pod.UID, c.Pod.Node) {
			out = append(out, fmt.Sprintf("%s, has no pod in the API", c))
		}
	}
	for _, t := range s.Traces {
		if !s.places(t.UID, t.Node) {
			out = append(out, t.Path+" is left over")
		}
	}
	slices.Sort(out)
	return out
}

// wrongStatuses finds the Deployments that report other numbers than their desired replicas.
func (s State) wrongStatuses() (out []string) {
	for _, d := range s.Deployments {
		want := int32(s.Desired[d.Name])
		status := d.Status
		if status.Replicas != want || status.ReadyReplicas != want || status.AvailableReplicas != want {
			out = append(out, fmt.Sprintf("the status of %s counts %d replicas, %d ready and %d available, want %d",
				d.Name, status.Replicas, status.ReadyReplicas, status.AvailableReplicas, want))
		}
	}
	return out
}

func (s State) places(uid, node string) bool {
	return slices.ContainsFunc(s.Pods, func(p Pod) bool { return p.UID == uid && p.Node == node })
}
