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
	"github.com/holt-project/holt/internal/podrules"
)

// This file tells users why the node stopped a container: in an Event, and in the container's terminated state.

const fencedMessage = "The node could not confirm in time that the cluster still considers it alive. " +
	"The pod must not run twice, so its containers were killed."

// killing records an Event about a step in stopping a running container. The text also becomes part of the message of the
// container's terminated state.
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

// recordShimExit marks the containers of a dead shim as terminated, and explains why the shim died. recorded lists the
// exits that the shim itself observed.
func (box *sandbox) recordShimExit(recorded []protocol.ContainerStatus) {
	p := box.state
	reason := podrules.ReasonShimDied
	message := "The pod's shim has died or the node has restarted, which also stopped the containers. " +
		"See the shim's log on the node at " + filepath.Join(p.runDir, protocol.LogFile)
	fencedFor := box.deadline.fencedFor()
	if fencedFor >= 0 {
		reason = podrules.ReasonFenced
		message = fencedMessage
	} else if loss := box.m.volumeLoss(p.uid); loss != nil { // the agent itself has killed the shim
		reason = loss.Reason
		message = loss.Message
	}

	// Being fenced or rebooted is not a crash of the container, so it adds no backoff. A reboot shows in the missing log,
	// because it empties the run directory.
	// Any other error of Stat does not count as a reboot.
	_, err := os.Stat(filepath.Join(p.runDir, protocol.LogFile))
	rebooted := errors.Is(err, os.ErrNotExist)
	if fencedFor >= 0 || rebooted {
		for _, f := range p.rec.Facts.Containers {
			if f.Running() {
				f.Delay = 0
			}
		}
	}

	sandboxInUse := p.rec.Stage == syncing && p.rec.Facts.SandboxReady
	affected := p.rec.Facts.AnyRunning() || sandboxInUse
	for _, s := range recorded {
		_, f := p.byID(s.ID)
		killed := s.Signal == int(unix.SIGKILL) && !s.OOMKilled
		// The two clocks are read at different moments, hence the margin.
		fenced := fencedFor >= 0 && killed && time.Since(s.FinishedAt) < fencedFor+time.Second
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
	p.doubtExits(message)
	if affected && p.currentSuspension() == nil {
		p.event("", corev1.EventTypeWarning, reason, message)
	}
}

// recordLost records that a running container is dead although its shim reported no exit, and says why.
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
