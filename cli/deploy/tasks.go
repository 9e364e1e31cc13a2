package deploy

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
)

// finishedAnnotation marks the Deployment of a Compose service that turned out to be a task, and has been scaled to 0 after its run.
// Its value is a hash of the pod template in the files.
const finishedAnnotation = "holt.dev/finished"

// maxTaskTime tells a task's run from that of a server, which also exits with 0 when its node shuts down.
const maxTaskTime = 5 * time.Minute

func templateHash(u object) string {
	template, _ := json.Marshal(podTemplate(u)) // it was decoded from JSON
	sum := sha256.Sum256(template)
	return fmt.Sprintf("%x", sum[:8])
}

func hasFinished(live object) bool {
	return live != nil && live.GetAnnotations()[finishedAnnotation] != "" && isScaledToZero(live)
}

// noteIfTask records whether a service has already run to its end, or may do so during this deploy. One that has been serving is no
// task, so if its new version exits with 0, the deploy fails instead of stopping it.
func (r *run) noteIfTask(ctx context.Context, u, live object) error {
	switch {
	case !is(u, deploymentKind) || !composepod.MayFinish(typed[corev1.PodTemplateSpec](podTemplate(u)).Annotations):
	case hasFinished(live) && live.GetAnnotations()[finishedAnnotation] == templateHash(u):
		reruns, err := r.decideRerun(ctx, live)
		if reruns {
			r.tasks[keyOf(u)] = u
		}
		r.finished[keyOf(u)] = !reruns
		return err
	case live != nil && isAsleep(live): // it was serving when it fell asleep
	case live == nil || statusCount(live, "availableReplicas") == 0:
		r.tasks[keyOf(u)] = u
	default: // a task that keeps being restarted is available most of the time
		w, err := r.readWorkload(ctx, live)
		if slices.ContainsFunc(w.pods, hasSucceededBefore) {
			r.tasks[keyOf(u)] = u
		}
		return err
	}
	return nil
}

// hasSucceededBefore reports whether a pod's container has exited with 0 after a short run.
func hasSucceededBefore(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.ContainerStatuses, func(s corev1.ContainerStatus) bool {
		exit := s.LastTerminationState.Terminated
		return exit != nil && exit.ExitCode == 0 && exit.FinishedAt.Sub(exit.StartedAt.Time) < maxTaskTime
	})
}

// withoutRerun returns the object to apply. That of a finished task does not ask for pods.
func (r *run) withoutRerun(u object) object {
	if r.finished[keyOf(u)] && hasReplicas(u) {
		return withReplicas(u, 0)
	}
	return u
}

// stopFinishedTasks scales the tasks to 0 whose pods have all exited with 0. Their agents delay the first restart for that.
func (r *run) stopFinishedTasks(ctx context.Context) error {
	for k, u := range r.tasks {
		if r.stored[k] == nil || r.finished[k] {
			continue
		}
		live, err := r.cluster.Get(ctx, u)
		if err != nil {
			return err
		}
		if live == nil {
			continue
		}
		w, err := r.readWorkload(ctx, live)
		if err != nil {
			return err
		}
		if len(w.pods) == 0 || slices.ContainsFunc(w.pods, func(pod *corev1.Pod) bool { return !hasSucceeded(pod) }) {
			continue
		}
		if err := r.noteSeenClaims(ctx, u, r.stored[k]); err != nil {
			return err
		}
		if err := r.markFinished(ctx, u); err != nil {
			return err
		}
		r.finished[k] = true
	}
	return nil
}

// warnOfUnwatchedTasks follows an interruption, after which nothing notices that a task has finished.
func (r *run) warnOfUnwatchedTasks() {
	for _, u := range r.objects() {
		k := keyOf(u)
		if r.tasks[k] != nil && r.stored[k] != nil && !r.finished[k] {
			r.say("Warning: if %s is a task, it is restarted whenever it exits, until you deploy again.", apply.Name(u))
		}
	}
}

func (r *run) markFinished(ctx context.Context, u object) error {
	patch := annotationPatch(map[string]any{finishedAnnotation: templateHash(u)})
	patch["spec"] = map[string]any{"replicas": 0}
	return r.patch(ctx, u, patch)
}

// hasSucceeded reports whether a pod's container has exited with 0, and is not running again.
func hasSucceeded(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.ContainerStatuses, func(s corev1.ContainerStatus) bool {
		exit := s.State.Terminated
		if s.State.Waiting != nil {
			exit = s.LastTerminationState.Terminated
		}
		return exit != nil && exit.ExitCode == 0
	})
}
