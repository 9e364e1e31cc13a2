package deploy

import (
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/podrules/podutil"
)

// This file has the cases in which a plan restarts or retries pods although their template stays the same.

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
		if p.skipsTrials {
			s.reason = "it rolls out, although it was rejected before"
		}
	}
}

// restartAddressHolders restarts the services that may have looked up an address that goes away. That happens when a name gets or
// loses its stable address, and with every new pod of a service that has not got one yet.
func (p *planner) restartAddressHolders() {
	dependencies := map[string][]string{}
	if p.files != nil {
		for _, service := range p.files.Services() {
			for _, name := range service.DependsOn {
				dependencies[service.Workload] = append(dependencies[service.Workload], compose.WorkloadName(name))
			}
		}
	}
	renamed := sets.New[string]()
	for _, s := range p.steps() {
		if p.isCompose && s.live != nil && is(s.object, apply.Service) && isHeadless(s.object) != isHeadless(s.live) {
			renamed.Insert(serviceOf(s.object))
		}
	}
	var early []*step
	for _, live := range p.project.runningServices(p.live) {
		// A service that gets new pods anyway needs no restart, unless it is a proxy and would be cut off until its stage.
		if renamed.HasAny(backendsOf(live)...) || renamed.HasAny(dependencies[live.GetName()]...) && !p.givesNewPods(live) {
			early = append(early, restartOfHolder(live))
		}
	}
	if !p.lacksRules {
		clear(dependencies) // a client of a service with endpoint_mode: dnsrr looks the name up again
	}
	p.followBackends(p.project, p.live, dependencies)
	// The first stage has the Services.
	p.plan.stages = slices.Insert(p.plan.stages, min(1, len(p.plan.stages)), early)
}

// followBackends adds a last stage, which restarts the proxies whose backends get new pods and have no stable address.
func (p *plan) followBackends(project project, live state, dependencies map[string][]string) {
	names := maps.Clone(live.objects)
	maps.Copy(names, byKey(objectsOf(p.steps())))
	var late []*step
	for _, proxy := range project.runningServices(live) {
		isLeftBehind := func(backend string) bool {
			name := names[key{apply.Service, proxy.GetNamespace(), backend}]
			workload := live.service(proxy.GetNamespace(), backend)
			if name == nil || workload == nil || !isHeadless(name) || !p.givesNewPods(workload) {
				return false
			}
			return !p.givesNewPods(proxy) || stageOf(proxy) <= stageOf(workload)
		}
		if slices.ContainsFunc(append(backendsOf(proxy), dependencies[proxy.GetName()]...), isLeftBehind) {
			late = append(late, restartOfHolder(proxy))
		}
	}
	p.stages = append(p.stages, late)
}

// backendsOf returns the services behind a workload that v0.4.0 has taken for a proxy. Its first deploy with stable addresses
// removes that mark.
func backendsOf(live object) []string {
	return strings.FieldsFunc(live.GetAnnotations()[compose.BackendsAnnotation], func(r rune) bool { return r == ',' })
}

func (p *plan) givesNewPods(workload object) bool {
	return slices.ContainsFunc(p.steps(), func(s *step) bool {
		return s.live == workload && (s.replacesPods || isStopped(workload) && s.action != leavesAlone)
	})
}

func (p project) runningServices(live state) []object {
	return slices.DeleteFunc(live.members(p.record), func(u object) bool {
		return !is(u, apply.Deployment, apply.DaemonSet) || !isComposeService(u) || !rolledOut(u) || len(live.activePods(u)) == 0 || hasFinished(u)
	})
}

func restartOfHolder(live object) *step {
	s := &step{action: leavesAlone, object: live, live: live}
	restart(s, "it may hold an address that goes away")
	return s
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
		case is(s.live, apply.StatefulSet) && replacesAllPods(s.object):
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
