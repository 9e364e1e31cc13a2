package status

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/podrules"
)

// Facts are a worker's knowledge of its pod, from which the status is computed.
type Facts struct {
	HostIP string `json:"hostIP,omitempty"`
	PodIP  string `json:"podIP,omitempty"` // empty without a sandbox
	// The addresses of the other family are set only in a dual-stack cluster.
	SecondaryHostIP string `json:"secondaryHostIP,omitempty"`
	SecondaryPodIP  string `json:"secondaryPodIP,omitempty"`
	// StartTime is when the node first saw the pod.
	StartTime time.Time `json:"startTime"`
	// SandboxReady: namespaces and network are there.
	SandboxReady bool `json:"sandboxReady,omitempty"`
	// Stopping: the pod's end has begun.
	Stopping bool `json:"stopping,omitempty"`
	// Final: nothing of the pod runs any more, and nothing will.
	Final bool `json:"final,omitempty"`
	// RestartAll: all containers are ended, to be begun anew from the first.
	RestartAll bool `json:"restartAll,omitempty"`
	// Failure is why the node ended the pod; it makes the pod Failed however its containers ended.
	Failure *Failure `json:"failure,omitempty"`
	// Resize is the condition of a resize that is not complete, or nil.
	Resize *corev1.PodCondition `json:"-"`
	// Reason and Message describe a fault of a whole pod that has not ended.
	Reason  string `json:"-"`
	Message string `json:"-"`
	// Containers by name, init containers too. A container that was never begun may be missing.
	Containers map[string]*Container `json:"containers,omitempty"`
}

// Failure is a reason of the node's own to end a pod, as clients read it.
type Failure struct {
	Reason  string `json:"reason"`
	Message string `json:"message"`
	// Disrupted: it was not the pod's fault, which controllers want to know.
	Disrupted bool `json:"disrupted,omitempty"`
}

// Container holds the facts of one container: its current attempt, and the attempt before.
type Container struct {
	// Attempt counts restarts; the first attempt is 0.
	Attempt int `json:"attempt"`
	// ID is the current attempt's in the shim, empty before the first.
	ID string `json:"id,omitempty"`
	// HashedID: the API knows the current attempt by HashID. An attempt that v0.1.0 or v0.2.0 has begun keeps its plain ID.
	HashedID bool   `json:"hashedID,omitempty"`
	ImageID  string `json:"imageID,omitempty"`
	// StopSignal asks the container to end; empty means SIGTERM.
	StopSignal string `json:"stopSignal,omitempty"`
	// Started is when the current attempt's command began; zero before.
	Started time.Time `json:"started,omitzero"`
	// Ended is how the current attempt ended, or nil.
	Ended *corev1.ContainerStateTerminated `json:"ended,omitempty"`
	// Last is how the attempt before it ended, or nil.
	Last *corev1.ContainerStateTerminated `json:"last,omitempty"`
	// Hooked: the postStart hook of the current attempt is done.
	Hooked bool `json:"hooked,omitempty"`
	// Passed: the startup probe of the current attempt has passed.
	Passed bool `json:"passed,omitempty"`
	// Ready is the result of the current attempt's readiness probe. It has no meaning without a probe.
	Ready bool `json:"ready,omitempty"`
	// Unhealthy: the node ends, or ended, the current attempt because of a probe or its postStart hook.
	Unhealthy bool `json:"unhealthy,omitempty"`
	// StopCause says why the node ends, or ended, the current attempt. It is empty if the container ends by itself.
	StopCause string `json:"stopCause,omitempty"`
	// KillAt is the deadline of an attempt that is marked for a restart; zero otherwise.
	KillAt time.Time `json:"doomed,omitzero"`
	// Image is the image of the current attempt, as the pod names it.
	Image string `json:"image,omitempty"`
	// Resources are the resources of the current attempt; nil if they are not known.
	Resources *corev1.ResourceRequirements `json:"resources,omitempty"`
	// User is the user of the current attempt; nil before its container was created.
	User *corev1.ContainerUser `json:"user,omitempty"`
	// Outdated: the node ends, or ended, the current attempt because the pod wants
	// another image now, or other resources that need a restart.
	Outdated bool `json:"outdated,omitempty"`
	// Begun: an attempt of the container was up in the present sandbox.
	Begun bool `json:"begun,omitempty"`
	// CleanedUp: the container will not run again, and only its log is left.
	CleanedUp bool `json:"buried,omitempty"`
	// Delay is the pause between the end of this attempt and the next start.
	Delay time.Duration `json:"delay,omitempty"`
	// Waiting says why the next attempt waits; nil if no reason needs to be shown.
	Waiting *corev1.ContainerStateWaiting `json:"-"`
}

// Again begins the next attempt of a container that has ended.
func (c *Container) Again() {
	c.Last = c.Ended
	c.Ended = nil
	c.Started = time.Time{}
	c.KillAt = time.Time{}
	c.Hooked = false
	c.Passed = false
	c.Ready = false
	c.Unhealthy = false
	c.Outdated = false
	c.CleanedUp = false
	c.StopCause = ""
	c.Attempt++
}

// Running tells whether the container's command runs.
func (c *Container) Running() bool { return c != nil && !c.Started.IsZero() && c.Ended == nil }

// Hooking tells whether the container runs and its postStart hook is not done: nothing else is known of it until then.
func (c *Container) Hooking(spec *corev1.Container) bool {
	return c.Running() && !c.Hooked && Hooked(spec)
}

// Hooked tells whether a container has a postStart hook.
func Hooked(spec *corev1.Container) bool {
	return spec.Lifecycle != nil && spec.Lifecycle.PostStart != nil
}

// Up reports whether the container runs, and has finished its postStart hook and its startup probe.
func (c *Container) Up(spec *corev1.Container) bool {
	return c.Running() && !c.Hooking(spec) && (spec.StartupProbe == nil || c.Passed)
}

// Serves tells whether the container is ready.
func (c *Container) Serves(spec *corev1.Container) bool {
	return c.Up(spec) && (spec.ReadinessProbe == nil || c.Ready)
}

// Succeeded tells whether the current attempt has ended with exit code 0.
func (c *Container) Succeeded() bool { return c != nil && c.Ended != nil && c.Ended.ExitCode == 0 }

// InitDone reports whether the containers after this init container may start.
func (f *Facts) InitDone(c *corev1.Container) bool {
	fact := f.Containers[c.Name]
	if podrules.IsSidecar(c) {
		return fact.Up(c) || fact != nil && fact.Begun
	}
	return fact.Succeeded()
}

// Initialized tells whether all init containers are done.
func (f *Facts) Initialized(pod *corev1.Pod) bool {
	for i := range pod.Spec.InitContainers {
		if !f.InitDone(&pod.Spec.InitContainers[i]) {
			return false
		}
	}
	return true
}

// Complete tells whether the pod's own work is over: every container has ended for good, or an init container has
// failed for good. Sidecars may still run.
func (f *Facts) Complete(pod *corev1.Pod) bool {
	for i := range pod.Spec.InitContainers {
		c := &pod.Spec.InitContainers[i]
		if fact := f.Containers[c.Name]; fact != nil && fact.Ended != nil && fact.Ended.ExitCode != 0 &&
			!Restarts(pod, c, true, fact) {
			return true
		}
	}
	for i := range pod.Spec.Containers {
		c := &pod.Spec.Containers[i]
		fact := f.Containers[c.Name]
		if fact == nil || fact.Ended == nil || Restarts(pod, c, false, fact) {
			return false
		}
	}
	return true
}

// AnyRunning reports whether a container of the pod runs.
func (f *Facts) AnyRunning() bool {
	for _, c := range f.Containers {
		if c.Running() {
			return true
		}
	}
	return false
}
