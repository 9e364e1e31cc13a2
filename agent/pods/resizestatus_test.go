package pods_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"

	"github.com/holt-project/holt/agent/pods"
)

// resize changes a pod's spec as the resize subresource does, and returns the new generation.
func (n *node) resize(name string, edit func(*corev1.PodSpec)) int64 {
	n.api.change(name, func(p *corev1.Pod) {
		p.Generation++
		edit(&p.Spec)
	})
	return n.api.get(name).Generation
}

// waitResized returns the first status that a client would take for the completion of a resize.
func (n *node) waitResized(name string, generation int64) *corev1.Pod {
	n.Helper()
	complete := func(p *corev1.Pod) bool {
		resizing := condition(p, corev1.PodResizePending) != "" || condition(p, corev1.PodResizeInProgress) != ""
		return p.Name == name && p.Status.ObservedGeneration >= generation && !resizing && condition(p, corev1.PodReady) == corev1.ConditionTrue
	}
	n.waitPod(name, "resized", complete)
	n.api.mu.Lock()
	defer n.api.mu.Unlock()
	return n.api.history[slices.IndexFunc(n.api.history, complete)]
}

// resizeEvents lists the reasons of the Events about resizes.
func (n *node) resizeEvents() []string {
	var reasons []string
	for _, e := range n.api.eventList() {
		if reason := strings.Fields(e)[2]; strings.HasPrefix(reason, "Resize") {
			reasons = append(reasons, strings.TrimSuffix(reason, ":"))
		}
	}
	return reasons
}

func limitedTo(cpu, memory string) corev1.ResourceRequirements {
	return corev1.ResourceRequirements{Requests: amounts("10m", "4Ki"), Limits: amounts(cpu, memory)}
}

func restartFor(name corev1.ResourceName) []corev1.ContainerResizePolicy {
	return []corev1.ContainerResizePolicy{{ResourceName: name, RestartPolicy: corev1.RestartContainer}}
}

func TestAResizeIsInProgressUntilTheContainersHaveRestarted(t *testing.T) {
	t.Parallel()
	n := newNode(t, func(c *pods.Config) { // a backoff would outlast the test
		c.Timing.Restart = time.Hour
		c.Timing.RestartMax = time.Hour
	})
	main := container("main", "stubborn")
	main.Resources = limitedTo("200m", "64Mi")
	main.ResizePolicy = restartFor(corev1.ResourceCPU)
	sidecar := *main.DeepCopy()
	sidecar.Name = "sidecar"
	sidecar.RestartPolicy = new(corev1.ContainerRestartPolicyAlways)
	pod := newPod("restarts", main)
	pod.Spec.InitContainers = []corev1.Container{sidecar}
	pod.Spec.RestartPolicy = corev1.RestartPolicyOnFailure
	pod.Spec.TerminationGracePeriodSeconds = new(int64)
	n.api.create(pod)
	n.waitReady("restarts")
	for i, step := range []struct{ cpu, podQuota string }{{"300m", "60000"}, {"200m", "40000"}} {
		want := limitedTo(step.cpu, "64Mi")
		generation := n.resize("restarts", func(spec *corev1.PodSpec) {
			spec.InitContainers[0].Resources = want
			spec.Containers[0].Resources = want
		})
		got := n.waitResized("restarts", generation).Status
		for _, s := range slices.Concat(got.InitContainerStatuses, got.ContainerStatuses) {
			if int(s.RestartCount) != i+1 || !apiequality.Semantic.DeepEqual(*s.Resources, want) {
				t.Errorf("at %s, %s has %d restarts and %v", step.cpu, s.Name, s.RestartCount, s.Resources.Limits.Cpu())
			}
		}
		if quota := n.cgroupFile(pod, "", "cpu", "cpu.cfs_quota_us", "cpu.max"); !strings.HasPrefix(quota, step.podQuota) {
			t.Errorf("at %s, the pod has the quota %s", step.cpu, quota)
		}
	}
	reasons := slices.DeleteFunc(n.resizeEvents(), func(reason string) bool { return reason == "ResizeError" }) // cgroup v1 may need a retry
	if diff := cmp.Diff([]string{"ResizeStarted", "ResizeCompleted", "ResizeStarted", "ResizeCompleted"}, reasons); diff != "" {
		t.Errorf("Events (-want +got):\n%s", diff)
	}
}

func TestAMemoryLimitIsNotLoweredBelowTheUsage(t *testing.T) {
	t.Parallel()
	for name, set := range map[string]func(*corev1.PodSpec, corev1.ResourceRequirements){
		"container": func(spec *corev1.PodSpec, r corev1.ResourceRequirements) { spec.Containers[0].Resources = r },
		"pod":       func(spec *corev1.PodSpec, r corev1.ResourceRequirements) { spec.Resources = &r },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newNode(t)
			pod := newPod("small", container("main", "sleep"))
			set(&pod.Spec, limitedTo("1", "64Mi"))
			n.api.create(pod)
			n.waitReady("small")
			n.resize("small", func(spec *corev1.PodSpec) { set(spec, limitedTo("1", "10Ki")) })
			message := regexp.MustCompile(`memory limit \(10240\) below current usage \(\d+\)`)
			failed := func(p *corev1.Pod) bool {
				return slices.ContainsFunc(p.Status.Conditions, func(c corev1.PodCondition) bool {
					return c.Type == corev1.PodResizeInProgress && c.Reason == corev1.PodReasonError && message.MatchString(c.Message)
				})
			}
			if limit := n.waitPod("small", "failing to shrink", failed).Status.Resources.Limits.Memory(); limit.String() != "64Mi" {
				t.Errorf("the status has the limit %s", limit)
			}
			n.stop()
			n.start()
			generation := n.resize("small", func(spec *corev1.PodSpec) { set(spec, limitedTo("1", "48Mi")) })
			got := n.waitResized("small", generation).Status
			if got.ContainerStatuses[0].RestartCount != 0 || got.Resources.Limits.Memory().String() != "48Mi" {
				t.Errorf("status %+v", got)
			}
			for _, id := range []string{"", "main-0"} {
				if bytes := n.cgroupFile(pod, id, "memory", "memory.limit_in_bytes", "memory.max"); bytes != "50331648" {
					t.Errorf("the cgroup %q has the limit %s", id, bytes)
				}
			}
		})
	}
}

func TestContainersFollowTheLimitsOfTheirPod(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	pod := newPod("whole", container("stays", "sleep"), container("restarts", "sleep"), container("own", "sleep"))
	pod.Spec.Containers[1].ResizePolicy = restartFor(corev1.ResourceCPU)
	pod.Spec.Containers[2].ResizePolicy = restartFor(corev1.ResourceCPU)
	pod.Spec.Containers[2].Resources = limitedTo("100m", "64Mi")
	pod.Spec.Resources = &corev1.ResourceRequirements{Requests: amounts("100m", "64Mi"), Limits: amounts("500m", "256Mi")}
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	n.api.create(pod)
	n.waitReady("whole")
	want := &corev1.ResourceRequirements{Requests: amounts("200m", "64Mi"), Limits: amounts("300m", "256Mi")}
	generation := n.resize("whole", func(spec *corev1.PodSpec) { spec.Resources = want })
	got := n.waitResized("whole", generation).Status
	if !apiequality.Semantic.DeepEqual(got.Resources, want) || !apiequality.Semantic.DeepEqual(got.AllocatedResources, want.Requests) {
		t.Errorf("the pod has %v, and was allocated %v", got.Resources, got.AllocatedResources)
	}
	for id, want := range map[string]string{"": "30000", "stays-0": "30000", "restarts-1": "30000", "own-0": "10000"} {
		if quota := n.cgroupFile(pod, id, "cpu", "cpu.cfs_quota_us", "cpu.max"); !strings.HasPrefix(quota, want) {
			t.Errorf("the cgroup %q has the quota %s, want %s", id, quota, want)
		}
	}
}

func TestAPodShrinksWhileItsInitContainerRuns(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	pod := newPod("early", container("main", "sleep"))
	pod.Spec.Containers[0].Resources = limitedTo("100m", "64Mi")
	pod.Spec.InitContainers = []corev1.Container{container("init", "sleep")}
	pod.Spec.InitContainers[0].Resources = limitedTo("500m", "64Mi")
	n.api.create(pod)
	n.waitPod("early", "initializing", func(p *corev1.Pod) bool {
		return len(p.Status.InitContainerStatuses) == 1 && p.Status.InitContainerStatuses[0].State.Running != nil
	})
	n.resize("early", func(spec *corev1.PodSpec) { spec.InitContainers[0].Resources = limitedTo("300m", "64Mi") })
	n.await("the resize to complete", func() bool { return n.api.hasEvent("ResizeCompleted") })
	for _, id := range []string{"", "init-0"} {
		if quota := n.cgroupFile(pod, id, "cpu", "cpu.cfs_quota_us", "cpu.max"); !strings.HasPrefix(quota, "30000") {
			t.Errorf("the cgroup %q has the quota %s", id, quota)
		}
	}
}

func TestAPendingResizeKeepsItsConditionWhileTheAgentRestarts(t *testing.T) {
	t.Parallel()
	n := newNode(t, func(c *pods.Config) { c.Capacity = amounts("4", "4Gi") })
	pod := newPod("greedy", container("main", "sleep"))
	pod.Spec.Containers[0].Resources.Requests = amounts("1", "64Mi")
	n.api.create(pod)
	n.waitReady("greedy")
	requestCPU := func(cpu string) int64 {
		return n.resize("greedy", func(spec *corev1.PodSpec) { spec.Containers[0].Resources.Requests = amounts(cpu, "64Mi") })
	}
	requestCPU("64")
	n.waitPod("greedy", "infeasible", pending(corev1.PodReasonInfeasible))
	n.stop()
	generation := requestCPU("65")
	n.start()
	n.waitPod("greedy", "observed", func(p *corev1.Pod) bool { return p.Status.ObservedGeneration == generation })
	if !n.api.hasEvent("ResizeInfeasible") {
		t.Errorf("Events: %q", n.api.eventList())
	}
	n.api.mu.Lock()
	defer n.api.mu.Unlock()
	for _, p := range n.api.history {
		if p.Status.ObservedGeneration > 1 && !pending(corev1.PodReasonInfeasible)(p) {
			t.Errorf("generation %d looks complete: %+v", p.Status.ObservedGeneration, p.Status.Conditions)
		}
	}
}
