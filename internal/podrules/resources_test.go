package podrules_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/holt-project/holt/internal/podrules"
)

func TestSums(t *testing.T) {
	const (
		main       = "containers: [{name: a, resources: {requests: {cpu: 2}, limits: {cpu: 4}}}]"
		infeasible = "conditions: [{type: PodResizePending, reason: Infeasible}]"
	)
	// Each sum is in CPUs.
	type sums struct{ containers, requests, held, heldLimit, enforced, bareRequest, bareLimit int64 }
	for name, c := range map[string]struct {
		spec, status string
		want         sums
	}{
		"one container": {main, "", sums{2, 2, 2, 4, 4, 2, 4}},
		"a sidecar adds": {main + ", initContainers: [{restartPolicy: Always, resources: {limits: {cpu: 1}}}]", "",
			sums{3, 3, 3, 5, 5, 3, 5}},
		"an init container counts with earlier sidecars": {main + `, initContainers: [
			{restartPolicy: Always, resources: {limits: {cpu: 1}}}, {resources: {limits: {cpu: 8}}},
			{restartPolicy: Always, resources: {limits: {cpu: 2}}}]`, "", sums{9, 9, 9, 9, 9, 9, 9}},
		"one container has no limit": {main + ", initContainers: [{}]", "", sums{2, 2, 2, 4, 0, 2, 4}},
		"overhead":                   {main + ", overhead: {cpu: 1}", "", sums{2, 3, 3, 5, 4, 2, 4}},
		"pod-level resources": {main + ", initContainers: [{}], overhead: {cpu: 1}, resources: {requests: {cpu: 5}, limits: {cpu: 7}}", "",
			sums{2, 6, 6, 8, 7, 5, 7}},
		"a pod-level request":       {main + ", resources: {requests: {cpu: 3}}", "", sums{2, 3, 3, 4, 4, 3, 4}},
		"empty pod-level resources": {main + ", resources: {}", "", sums{2, 2, 2, 4, 4, 2, 4}},
		"shrinking, not allocated":  {main, "containerStatuses: [{name: a, allocatedResources: {cpu: 3}}]", sums{2, 2, 3, 4, 4, 2, 4}},
		"shrinking, not applied": {main, "containerStatuses: [{name: a, allocatedResources: {cpu: 2}, resources: {requests: {cpu: 3}}}]",
			sums{2, 2, 3, 4, 4, 2, 4}},
		"a shrinking limit": {main, "containerStatuses: [{name: a, resources: {limits: {cpu: 6}}}]", sums{2, 2, 2, 6, 4, 2, 4}},
		"a shrinking sidecar": {main + ", initContainers: [{name: s, restartPolicy: Always, resources: {limits: {cpu: 1}}}]",
			"initContainerStatuses: [{name: s, allocatedResources: {cpu: 5}}]", sums{3, 3, 7, 5, 5, 3, 5}},
		"statuses in another order": {"containers: [{name: a, resources: {requests: {cpu: 2}}}, {name: b}]",
			"containerStatuses: [{name: b, allocatedResources: {cpu: 2}}, {name: a}]", sums{2, 2, 4, 0, 0, 2, 0}},
		"growing": {main, "containerStatuses: [{name: a, allocatedResources: {cpu: 1}}]", sums{2, 2, 2, 4, 4, 2, 4}},
		"infeasible": {main, infeasible + ", containerStatuses: [{name: a, allocatedResources: {cpu: 1}, resources: {limits: {cpu: 1}}}]",
			sums{2, 2, 1, 4, 4, 2, 4}},
	} {
		pod := parse[corev1.Pod](t, "{spec: {"+c.spec+"}, status: {"+c.status+"}}")
		podrules.DefaultPod(&pod.Spec)
		cpus := func(list corev1.ResourceList) int64 { return list.Cpu().Value() }
		enforced := podrules.EnforcedLimit(&pod.Spec, corev1.ResourceCPU)
		requests, limits := podrules.WithoutOverhead(pod)
		got := sums{cpus(podrules.ContainerRequests(&pod.Spec)), cpus(podrules.Requests(pod)), cpus(podrules.HeldRequests(pod)),
			cpus(podrules.HeldLimits(pod)), enforced.Value(), cpus(requests), cpus(limits)}
		if got != c.want {
			t.Errorf("%s:\n got %+v\nwant %+v", name, got, c.want)
		}
	}
}

// Servers add up the pods of the replicated state, which nothing may change.
func TestSumsLeaveThePodUnchanged(t *testing.T) {
	pod := parse[corev1.Pod](t, `{spec: {overhead: {memory: 1Mi}, resources: {requests: {memory: 1.5Gi}, limits: {memory: 1.5Gi}}},
		status: {conditions: [{type: PodResizePending, reason: Infeasible}]}}`)
	before := pod.DeepCopy()
	podrules.Requests(pod)
	podrules.HeldRequests(pod)
	podrules.HeldLimits(pod)
	if !equality.Semantic.DeepEqual(pod, before) {
		t.Errorf("the pod now has %v and %v", pod.Spec.Resources, pod.Status.Conditions)
	}
}
