package status

import (
	"slices"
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
	// SandboxReady means that the namespaces and the network are set up.
	SandboxReady bool `json:"sandboxReady,omitempty"`
	// Stopping means that the pod has begun to terminate.
	Stopping bool `json:"stopping,omitempty"`
	// Final means that nothing of the pod is running, and nothing will run again.
	Final bool `json:"final,omitempty"`
	// RestartAll means that all containers are being stopped, so that they can start again from the first.
	RestartAll bool `json:"restartAll,omitempty"`
	// Failure is why the node terminated the pod. It makes the pod Failed, regardless of the containers' exit codes.
	Failure *Failure `json:"failure,omitempty"`
	// Reason and Message describe a fault of a whole pod that has not ended.
	Reason  string `json:"-"`
	Message string `json:"-"`
	// Containers holds the facts by container name, including init containers. A container that never started may be
	// missing.
	Containers map[string]*Container `json:"containers,omitempty"`
}

// Failure is the node's reason for terminating a pod, as it appears in the pod's status.
type Failure struct {
	Reason  string `json:"reason"`
	Message string `json:"message"`
	// Disrupted means that the pod was not at fault. Controllers learn that from the DisruptionTarget condition.
	Disrupted bool `json:"disrupted,omitempty"`
}

// Container holds the facts of one container: its current attempt, and the attempt before.
type Container struct {
	// Attempt counts restarts; the first attempt is 0.
	Attempt int `json:"attempt"`
	// Resumptions counts the restarts that followed a suspension. The pod's status leaves them out, because a Job, a guarded rollout and
	// the diagnosis take a restart for a failure.
	Resumptions int `json:"resumptions,omitempty"`
	// ID is the current attempt's ID in the shim. It is empty before the first attempt.
	ID string `json:"id,omitempty"`
	// HashedID means that the API knows the current attempt by HashID. An attempt that v0.1.0 or v0.2.0 started keeps its
	// plain ID.
	HashedID bool   `json:"hashedID,omitempty"`
	ImageID  string `json:"imageID,omitempty"`
	// StopSignal asks the container to exit; empty means SIGTERM.
	StopSignal string `json:"stopSignal,omitempty"`
	// Started is when the current attempt's command began; zero before.
	Started time.Time `json:"started,omitzero"`
	// Ended is how the current attempt ended, or nil.
	Ended *corev1.ContainerStateTerminated `json:"ended,omitempty"`
	// Last is how the attempt before it ended, or nil.
	Last *corev1.ContainerStateTerminated `json:"last,omitempty"`
	// Hooked means that the postStart hook of the current attempt has succeeded.
	Hooked bool `json:"hooked,omitempty"`
	// Passed means that the startup probe of the current attempt has passed.
	Passed bool `json:"passed,omitempty"`
	// Ready is the result of the current attempt's readiness probe. It has no meaning without a probe.
	Ready bool `json:"ready,omitempty"`
	// Unhealthy means that the node has marked the current attempt to be stopped, for example after a failed probe or
	// postStart hook.
	Unhealthy bool `json:"unhealthy,omitempty"`
	// Suspended means that a shutdown of the machine stops the current attempt, or makes this init container run again.
	Suspended bool `json:"suspended,omitempty"`
	// StopCause says why the node stops, or stopped, the current attempt. It is empty if the container exits by itself.
	StopCause string `json:"stopCause,omitempty"`
	// KillAt is the deadline of an attempt that is marked for a restart; zero otherwise.
	KillAt time.Time `json:"doomed,omitzero"`
	// Image is the image of the current attempt, as the pod names it.
	Image string `json:"image,omitempty"`
	// Resources are the resources of the current attempt; nil if they are not known.
	Resources *corev1.ResourceRequirements `json:"resources,omitempty"`
	// PodResources are the pod-level resources from which the current attempt has inherited the limits that it lacks. They are
	// nil if v0.3.0 or earlier wrote the record.
	PodResources *corev1.ResourceRequirements `json:"podResources,omitempty"`
	// User is the user of the current attempt; nil before its container was created.
	User *corev1.ContainerUser `json:"user,omitempty"`
	// Outdated means that the node stops, or stopped, the current attempt because the pod's spec has another image, or
	// other resources that need a restart.
	Outdated bool `json:"outdated,omitempty"`
	// Begun means that an attempt of the container has been up in the current sandbox.
	Begun bool `json:"begun,omitempty"`
	// Finished means that the container has exited with 0 by itself, and that its pod may finish. It does not run again.
	Finished bool `json:"finished,omitempty"`
	// ExitSeen is when this agent first saw an exit that may be a finish.
	ExitSeen time.Time `json:"-"`
	// CleanedUp means that the container will not run again, and only its log is left.
	CleanedUp bool `json:"buried,omitempty"`
	// Delay is the backoff between the exit of this attempt and the next start.
	Delay time.Duration `json:"delay,omitempty"`
	// Waiting says why the next attempt waits; nil if no reason needs to be shown.
	Waiting *corev1.ContainerStateWaiting `json:"-"`
}

// NextAttempt resets the facts of an exited container for its next attempt.
func (c *Container) NextAttempt() {
	if c.Suspended {
		c.Resumptions++
	}
	c.Last = c.Ended
	c.Ended = nil
	c.Started = time.Time{}
	c.KillAt = time.Time{}
	c.Hooked = false
	c.Passed = false
	c.Ready = false
	c.Unhealthy = false
	c.Suspended = false
	c.Outdated = false
	c.CleanedUp = false
	c.StopCause = ""
	c.Finished = false
	c.ExitSeen = time.Time{}
	c.Attempt++
}

// Running reports whether the container's command is running.
func (c *Container) Running() bool { return c != nil && !c.Started.IsZero() && c.Ended == nil }

// InPostStart reports whether the container is running and its postStart hook has not succeeded. Until then, the container
// shows as waiting and is not probed.
func (c *Container) InPostStart(spec *corev1.Container) bool {
	return c.Running() && !c.Hooked && HasPostStart(spec)
}

// HasPostStart reports whether a container has a postStart hook.
func HasPostStart(spec *corev1.Container) bool {
	return spec.Lifecycle != nil && spec.Lifecycle.PostStart != nil
}

// Up reports whether the container runs, and has finished its postStart hook and its startup probe.
func (c *Container) Up(spec *corev1.Container) bool {
	return c.Running() && !c.InPostStart(spec) && (spec.StartupProbe == nil || c.Passed)
}

// Serves reports whether the container is ready.
func (c *Container) Serves(spec *corev1.Container) bool {
	return c.Up(spec) && (spec.ReadinessProbe == nil || c.Ready)
}

// Succeeded reports whether the current attempt has ended with exit code 0.
func (c *Container) Succeeded() bool { return c != nil && c.Ended != nil && c.Ended.ExitCode == 0 }

// InitDone reports whether the containers after this init container may start.
func (f *Facts) InitDone(c *corev1.Container) bool {
	fact := f.Containers[c.Name]
	if podrules.IsSidecar(c) {
		return fact.Up(c) || (fact != nil && fact.Begun)
	}
	return fact.Succeeded()
}

// Initialized reports whether all init containers are done.
func (f *Facts) Initialized(pod *corev1.Pod) bool {
	for i := range pod.Spec.InitContainers {
		if !f.InitDone(&pod.Spec.InitContainers[i]) {
			return false
		}
	}
	return true
}

// MustRestartAll reports whether all containers are being restarted, or an exit code matches a RestartAllContainers rule.
func (f *Facts) MustRestartAll(pod *corev1.Pod) bool {
	matches := func(c corev1.Container) bool {
		fact := f.Containers[c.Name]
		if fact == nil || fact.Ended == nil {
			return false
		}
		action, _ := Rule(&c, fact.Ended.ExitCode)
		return action == corev1.ContainerRestartRuleActionRestartAllContainers
	}
	return f.RestartAll || slices.ContainsFunc(pod.Spec.InitContainers, matches) || slices.ContainsFunc(pod.Spec.Containers, matches)
}

// Complete reports whether the pod's work is over, because every container has exited for good or an init container has
// failed for good. Sidecars may still be running.
func (f *Facts) Complete(pod *corev1.Pod) bool {
	if f.MustRestartAll(pod) { // even containers with the restart policy Never run again
		return false
	}
	for i := range pod.Spec.InitContainers {
		c := &pod.Spec.InitContainers[i]
		fact := f.Containers[c.Name]
		failed := fact != nil && fact.Ended != nil && fact.Ended.ExitCode != 0
		if failed && !Restarts(pod, c, true, fact) {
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

// hasFinished reports whether all main containers have finished.
func (f *Facts) hasFinished(pod *corev1.Pod) bool {
	isUnfinished := func(c corev1.Container) bool { return f.Containers[c.Name] == nil || !f.Containers[c.Name].Finished }
	return !slices.ContainsFunc(pod.Spec.Containers, isUnfinished)
}

// isSuspending reports whether a container is being stopped for a shutdown.
func (f *Facts) isSuspending() bool {
	for _, c := range f.Containers {
		if c.Running() && c.Suspended {
			return true
		}
	}
	return false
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
