package deploy

import (
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/podrules/podutil"
)

// This file has the cases in which a plan ends or retries pods although their template stays the same.

// restart adds the patch of kubectl rollout restart to a step.
func restart(s *step, reason string) {
	annotations := annotationPatch(map[string]any{"kubectl.kubernetes.io/restartedAt": time.Now().Format(time.RFC3339Nano)})
	newTemplate := patch{s.object, map[string]any{"spec": map[string]any{"template": annotations}}}
	if isScaledToZero(s.live) { // after its start, the patch would have it run twice
		s.before = append(s.before, newTemplate)
	} else {
		s.after = append(s.after, newTemplate)
	}
	s.replacesPods = true
	s.reason = reason
	if s.action == leavesAlone {
		s.action = restarts
	}
}

// retryIfRejected gives a rejected version another trial, because the user is deploying it again and may have fixed the cause.
func (p *planner) retryIfRejected(s *step) {
	if s.live == nil || !isRejected(s.live) || s.replacesPods {
		return
	}
	w := p.live.workload(s.live)
	if w.guardState() == guard.Rejected {
		s.after = append(s.after, patch{w.revisions[0], annotationPatch(map[string]any{guard.StateAnnotation: guard.Trying})})
		s.action = changes
		s.reason = "it was rejected before, and gets another try"
	}
}

// restartAddressHolders restarts the services that may have looked up an address that goes away. That happens when a name gets or
// loses its stable address, and with every new pod while the cluster is too old for such addresses.
func (p *planner) restartAddressHolders() {
	if p.files == nil {
		return
	}
	renamed := sets.New[string]()
	replaced := sets.New[string]()
	steps := map[key]*step{}
	for _, s := range p.steps() {
		steps[keyOf(s.object)] = s
		switch {
		case s.live == nil:
		case is(s.object, serviceKind) && isHeadless(s.object) != isHeadless(s.live):
			renamed.Insert(serviceOf(s.object))
		case p.lacksRules && s.replacesPods:
			replaced.Insert(serviceOf(s.object))
		}
	}
	var early, late []*step
	for _, service := range p.files.Services() {
		live := p.live.service(p.project.record.namespace, service.Workload)
		if live == nil || !rolledOut(live) || len(p.live.activePods(live)) == 0 || hasFinished(live) {
			continue
		}
		// A service that gets new pods anyway needs no restart, unless it is a proxy and would be cut off until its stage.
		own := steps[keyOf(live)]
		keepsPods := own == nil || !own.replacesPods
		backends := strings.Split(live.GetAnnotations()[compose.BackendsAnnotation], ",")
		isProxy := renamed.HasAny(backends...)
		for _, name := range service.DependsOn {
			backends = append(backends, compose.WorkloadName(name))
		}
		s := &step{action: leavesAlone, object: live, live: live}
		restart(s, "it may hold an address that goes away")
		if isProxy || keepsPods && renamed.HasAny(backends...) {
			early = append(early, s)
		} else if keepsPods && replaced.HasAny(backends...) {
			late = append(late, s)
		}
	}
	// The first stage has the Services.
	p.plan.stages = append(slices.Insert(p.plan.stages, 1, early), late)
}

// evictBrokenPods deletes the pods that would hold a workload up for long. A StatefulSet waits for a broken pod of an earlier
// version forever. A Compose service may have crashed only for lack of another one that now starts, and its next restart can be
// minutes away.
func evictBrokenPods(steps []*step, live state) {
	othersStart := slices.ContainsFunc(steps, func(s *step) bool { return s.action != leavesAlone && isWorkload(s.object) })
	for _, s := range steps {
		if s.live == nil || !isStoppable(s.live) {
			continue
		}
		w := live.workload(s.live)
		if s.replacesPods {
			w.oldPods = append(w.oldPods, w.pods...)
		}
		var broken []*corev1.Pod
		switch {
		case is(s.live, statefulSetKind) && replacesAllPods(s.object):
			broken = slices.DeleteFunc(w.oldPods, podutil.Ready)
		case s.action == leavesAlone && othersStart && isComposeService(s.live):
			broken = slices.DeleteFunc(w.pods, func(pod *corev1.Pod) bool { return !isInBackOff(pod) })
		}
		for _, pod := range broken {
			s.evicts = append(s.evicts, podObject(pod))
		}
		if len(broken) > 0 && s.action == leavesAlone {
			s.action = restarts
			s.reason = "its pods are broken, and would be slow to try again"
		}
	}
}

func replacesAllPods(statefulSet object) bool {
	partition := field[int64](statefulSet, "spec.updateStrategy.rollingUpdate.partition")
	return partition == 0 && field[string](statefulSet, "spec.updateStrategy.type") != "OnDelete"
}

func isInBackOff(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.ContainerStatuses, func(s corev1.ContainerStatus) bool {
		last := s.LastTerminationState.Terminated
		return s.State.Waiting != nil && last != nil && last.ExitCode != 0
	})
}
