package rolloutguard

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/plaintext"
)

// maxCrashes is how often a container may crash. A single crash can be bad luck, such as a database that was not ready yet.
const maxCrashes = 1

// crashes records the exits of the containers of all pods that a trial has had.
type crashes struct {
	// exits has the count for each container's name and each pod's name.
	exits map[string]map[string]int32
	// longestRun is the longest time for which a container ran before it exited.
	longestRun time.Duration
	// fatal describes a crash that is enough to reject the version.
	fatal string
}

func (c *crashes) hasAny() bool { return len(c.exits) > 0 }

func (c *crashes) observe(pod *corev1.Pod) {
	for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		last, ownExits := lastExit(s)
		if last == nil {
			continue
		}
		exits := c.count(s.Name, pod.Name, ownExits)
		if !last.StartedAt.IsZero() {
			c.longestRun = max(c.longestRun, last.FinishedAt.Sub(last.StartedAt.Time))
		}
		switch {
		case last.Reason == "OOMKilled":
			c.fatal = fmt.Sprintf("the new pod's container %s ran out of memory", s.Name)
		case exits > maxCrashes && last.Reason == "StartError": // the program has not run, so no log shows the cause
			c.fatal = fmt.Sprintf("the new pod's container %s could not start: %s", s.Name, plaintext.ShortLine(last.Message, maxQuoted))
		case exits > maxCrashes:
			c.fatal = fmt.Sprintf("the new pod's container %s exited %d times (exit code %d)", s.Name, exits, last.ExitCode)
		}
	}
}

// count records a container's exits in one pod, and returns those in all pods.
func (c *crashes) count(container, pod string, exits int32) (total int32) {
	if c.exits == nil {
		c.exits = map[string]map[string]int32{}
	}
	if c.exits[container] == nil {
		c.exits[container] = map[string]int32{}
	}
	c.exits[container][pod] = exits
	for _, n := range c.exits[container] {
		total += n
	}
	return total
}

// lastExit returns a container's latest exit, if it has had one, and the number of its exits.
func lastExit(s corev1.ContainerStatus) (last *corev1.ContainerStateTerminated, exits int32) {
	last = s.LastTerminationState.Terminated
	switch {
	case s.State.Terminated != nil && s.State.Terminated.ExitCode != 0:
		return s.State.Terminated, s.RestartCount + 1
	case s.State.Waiting != nil && last != nil:
		return last, s.RestartCount + 1
	}
	return last, s.RestartCount
}
