package pods

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/agent/shim/protocol"
)

// This file tells users why the node has ended a container: in an Event, and in the container's terminated state.

// The reasons of Events and of terminated states for containers that have ended with their shim.
const (
	reasonFenced   = "Fenced"
	reasonShimDied = "ShimDied"
)

const fencedMessage = "The node could not confirm in time that the cluster still counts on it. " +
	"The pod must not run twice, so its containers were killed."

// killing announces a step in the end of a running container. The text becomes the message of its terminated state.
func (p *podState) killing(f *status.Container, text string) {
	name, _ := p.byID(f.ID)
	f.StopCause = joinMessages(f.StopCause, text)
	p.event(name, corev1.EventTypeNormal, "Killing", text)
}

// joinMessages joins the messages that are not empty.
func joinMessages(first, second string) string {
	if first == "" || second == "" {
		return first + second
	}
	return strings.TrimSuffix(first, ".") + ". " + second
}

// deletionCause says why a pod was deleted. Preemption, evictions and taints leave their cause in a condition.
func deletionCause(pod *corev1.Pod) string {
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.DisruptionTarget && c.Status == corev1.ConditionTrue {
			return fmt.Sprintf("the pod was deleted (%s)", cmp.Or(c.Message, c.Reason))
		}
	}
	return "the pod was deleted"
}

// recordShimEnd records the exits of the containers of a shim that is gone, with the cause of the shim's end. recorded has
// the exits that the shim has seen itself.
func (box *sandbox) recordShimEnd(recorded []protocol.ContainerStatus) {
	p := box.state
	reason := reasonShimDied
	message := "The pod's shim has died, or the node has restarted, and the containers have ended with it. " +
		"The node has the shim's log at " + filepath.Join(p.runs, protocol.LogFile)
	fencedFor := box.deadline.fencedFor()
	if fencedFor >= 0 {
		reason = reasonFenced
		message = fencedMessage
	}
	// A fence or a restart of the node is not the container's crash, so it adds no back-off. A boot empties the run folder.
	_, err := os.Stat(filepath.Join(p.runs, protocol.LogFile))
	if fencedFor >= 0 || errors.Is(err, os.ErrNotExist) {
		for _, f := range p.rec.Facts.Containers {
			if f.Running() {
				f.Delay = 0
			}
		}
	}
	affected := p.rec.Facts.AnyRunning() || p.rec.Stage == syncing && p.rec.Facts.SandboxReady
	for _, s := range recorded {
		_, f := p.byID(s.ID)
		// The two clocks are read at different moments, hence the margin.
		fenced := fencedFor >= 0 && s.Signal == int(unix.SIGKILL) && !s.OOMKilled && time.Since(s.FinishedAt) < fencedFor+time.Second
		if f == nil || f.Ended != nil || !fenced {
			p.applyShimStatus(s)
			continue
		}
		f.StopCause = joinMessages(f.StopCause, message)
		p.applyShimStatus(s)
		f.Ended.Reason = reason
	}
	for _, f := range p.rec.Facts.Containers {
		if f.Running() {
			p.recordExit(f, lostContainer(f, message))
			f.Ended.Reason = reason
		}
	}
	if affected {
		p.event("", corev1.EventTypeWarning, reason, message)
	}
}

// recordLost records that a running container is dead without an exit from its shim, and says why.
func (p *podState) recordLost(f *status.Container, why string) {
	p.killing(f, why)
	p.recordExit(f, lostContainer(f, ""))
}

// lostContainer is the terminated state of a container whose exit no shim has reported.
func lostContainer(f *status.Container, why string) *corev1.ContainerStateTerminated {
	return &corev1.ContainerStateTerminated{
		ExitCode: 137, Reason: "Error", Message: joinMessages(f.StopCause, why),
		StartedAt: status.Time(f.Started), FinishedAt: status.Time(time.Now()),
	}
}
