package deploy

import (
	"slices"
	"strconv"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
)

// stoppedAnnotation marks a workload that holt project stop has stopped. Its value is the number of replicas that it had. As a
// label that no node has, it also keeps the pods of a DaemonSet away.
const stoppedAnnotation = "holt.dev/stopped"

func isStoppable(u object) bool {
	return is(u, apply.Deployment, apply.StatefulSet, apply.DaemonSet, apply.CronJob)
}

func hasReplicas(u object) bool { return field[map[string]any](u, "spec")["replicas"] != nil }

func isScaledToZero(u object) bool { return hasReplicas(u) && field[int64](u, "spec.replicas") == 0 }

func withReplicas(u object, replicas any) object {
	u = u.DeepCopy()
	_ = unstructured.SetNestedField(u.Object, replicas, "spec", "replicas") // the server rejects a spec that is not a map
	return u
}

// isStopped reports whether holt project stop has stopped a workload. For a Compose service, kubectl scale does that too.
func isStopped(live object) bool {
	_, isMarked := live.GetAnnotations()[stoppedAnnotation]
	if hasReplicas(live) {
		return isScaledToZero(live) && (isMarked || isComposeService(live))
	}
	return isMarked
}

// predatesStages reports whether the workload of a Compose service was deployed by v0.3.0, which recorded no stages.
func predatesStages(u object) bool { return u.GetAnnotations()[compose.StageAnnotation] == "" }

// isComposeService also recognizes the Deployments of v0.3.0.
func isComposeService(u object) bool {
	containers := mapsIn(apply.PodSpec(u)["containers"])
	hasOwnLabel := u.GetLabels()[compose.ServiceLabel] == u.GetName() && len(containers) == 1 && containers[0]["name"] == u.GetName()
	return !predatesStages(u) || hasOwnLabel && apply.PodSpec(u)["enableServiceLinks"] == false
}

// stopPatch returns the merge patch that stops a workload.
func stopPatch(live object) map[string]any {
	patch := annotationPatch(map[string]any{stoppedAnnotation: strconv.FormatInt(field[int64](live, "spec.replicas"), 10)})
	switch {
	case is(live, apply.CronJob):
		patch["spec"] = map[string]any{"suspend": true}
	case is(live, apply.DaemonSet):
		patch["spec"] = nodeSelectorPatch("true")
	default:
		patch["spec"] = map[string]any{"replicas": int64(0)}
	}
	return patch
}

// startPatch returns the merge patch that starts a stopped workload or a finished task again.
func startPatch(live object) map[string]any {
	patch := annotationPatch(map[string]any{stoppedAnnotation: nil, parkedAnnotation: nil})
	switch {
	case is(live, apply.CronJob):
		patch["spec"] = map[string]any{"suspend": false}
	case is(live, apply.DaemonSet):
		patch["spec"] = nodeSelectorPatch(nil)
	default:
		replicas, _ := strconv.ParseInt(live.GetAnnotations()[stoppedAnnotation], 10, 32) // 0 if it was scaled by hand
		patch["spec"] = map[string]any{"replicas": max(replicas, 1)}
	}
	return patch
}

func nodeSelectorPatch(value any) map[string]any {
	return map[string]any{"template": map[string]any{"spec": map[string]any{"nodeSelector": map[string]any{stoppedAnnotation: value}}}}
}

// staysAtZero reports whether the files scale a workload to 0 that no command has stopped or parked, so that nothing needs to be undone.
func (s *step) staysAtZero() bool {
	_, isMarked := s.live.GetAnnotations()[stoppedAnnotation]
	_, isParked := s.live.GetAnnotations()[parkedAnnotation]
	return isScaledToZero(s.object) && !isMarked && !isParked
}

// resumption returns the patch that a stopped workload needs after it has been applied. What the files say wins.
func resumption(s *step) patch {
	content := startPatch(s.live)
	if hasReplicas(s.object) || isPaused(s.object) {
		delete(content, "spec")
	}
	return patch{s.object, content}
}

// asItWillRun returns the object of a step with the replicas that the step's patches give it.
func (s *step) asItWillRun() object {
	for _, p := range slices.Concat(s.before, s.after) {
		spec, _ := p.content["spec"].(map[string]any)
		if replicas, isScaled := spec["replicas"]; isScaled {
			return withReplicas(s.applies, replicas)
		}
	}
	return s.applies
}
