package deploy

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
)

// This file decides which workloads a deploy has the cluster try, and which ones wait for that.

// rolls reports whether a workload starts a new pod before it stops an old one. u may lack the API's defaults.
func rolls(u object) bool {
	isZero := func(surge any) bool { return surge == int64(0) || surge == "0%" }
	if is(u, apply.DaemonSet) {
		surge := field[any](u, "spec.updateStrategy.rollingUpdate.maxSurge")
		return surge != nil && !isZero(surge)
	}
	return is(u, apply.Deployment) && !isRecreated(u) && !isZero(field[any](u, "spec.strategy.rollingUpdate.maxSurge"))
}

// chosenGuard returns the value of guard.Annotation that the user has set in the files or on the live object, or "".
func (s *step) chosenGuard() string {
	if value := s.object.GetAnnotations()[guard.Annotation]; value != "" {
		return value
	}
	hasSetIt := func(entry metav1.ManagedFieldsEntry) bool {
		isOurs := entry.Manager == manager || isAdoptable(entry)
		return !isOurs && ownsField(entry, guard.Annotation)
	}
	if s.live != nil && slices.ContainsFunc(s.live.GetManagedFields(), hasSetIt) {
		return s.live.GetAnnotations()[guard.Annotation]
	}
	return ""
}

// ownsField reports whether a manager owns a field with this name, at any depth.
func ownsField(entry metav1.ManagedFieldsEntry, name string) bool {
	return entry.FieldsV1 != nil && bytes.Contains(entry.FieldsV1.GetRawBytes(), []byte(`"f:`+name+`"`))
}

func (s *step) optsOut() bool { return s.chosenGuard() == "false" }

// setDefaultGuard adds the default annotation to what a step applies, or removes it. The step's object stays as it is, so the
// annotation is in no release, and never makes two releases differ.
func (s *step) setDefaultGuard(isOn bool) {
	if s.applies == nil || !is(s.object, apply.Deployment) || !rolls(s.object) || s.chosenGuard() != "" {
		return
	}
	annotations := map[string]string{}
	maps.Copy(annotations, s.applies.GetAnnotations())
	switch {
	case isOn:
		annotations[guard.Annotation] = guard.Automatic
	case guard.IsAutomatic(annotations):
		delete(annotations, guard.Annotation)
	default:
		return
	}
	s.applies = s.applies.DeepCopy()
	s.applies.SetAnnotations(annotations)
}

// warnIfUnguarded says so if a service would get the default guard, but the servers are too old for it.
func (p *planner) warnIfUnguarded() {
	wouldBeGuarded := func(s *step) bool {
		return s.replacesPods && is(s.object, apply.Deployment) && rolls(s.object) && s.chosenGuard() == ""
	}
	if !p.hasVerdicts && !p.skipsTrials && slices.ContainsFunc(p.steps(), wouldBeGuarded) {
		p.notes = append(p.notes, "Warning: this release is not guarded, because some servers are too old for that. Upgrade them first.")
	}
}

// isTried reports whether the cluster will compare a step's new version with pods of the old one.
func (s *step) isTried() bool {
	if s.live == nil || !is(s.object, apply.Deployment) || !rolls(s.object) || s.optsOut() || !isServing(s.live) {
		return false
	}
	isGuarded := s.chosenGuard() != "" || guard.IsRequested(cmp.Or(s.applies, s.live).GetAnnotations())
	isHeldBack := conditionStatus(s.live, string(guard.Condition)) != nil
	return isGuarded && (s.replacesPods || isHeldBack)
}

func isServing(live object) bool {
	return statusCount(live, "availableReplicas")+statusCount(live, "numberAvailable") > 0 || isAsleep(live)
}

// mayMigrate reports whether a step may leave data that the old version cannot use.
func (s *step) mayMigrate() bool {
	isSkipped := s.outcome != ""
	switch {
	case s.applies == nil || s.action == leavesAlone || isSkipped || !isWorkload(s.object):
		return false
	case is(s.object, apply.Job):
		return s.action != changes || isUnfinishedJob(s.live)
	case s.live == nil:
		return false
	}
	return (s.replacesPods || s.action == replaces) && (!rolls(s.object) || hasFinished(s.live))
}

// tryPortsFirst holds the workers back if a workload with a port is tried, because its trial also vouches for the workers that are
// built from the same code. A worker that no service needs follows the last stage with a trial. Any other stays ahead of the next stage.
func (p *planner) tryPortsFirst() {
	isTriedFirst := func(s *step) bool { return s.isTried() && p.hasPort(s.object) }
	if p.skipsTrials || !slices.ContainsFunc(p.steps(), isTriedFirst) {
		return
	}
	needed := p.neededWorkloads()
	goesLast := func(s *step) bool { return p.isRunningWorker(s) && !needed.Has(serviceName(s.object)) }
	isAwaited := func(s *step) bool { return s.isTried() && !goesLast(s) }
	var stages [][]*step
	var waiting []*step
	for i, stage := range p.plan.stages {
		hasPortOnTrial := slices.ContainsFunc(stage, isTriedFirst)
		var first, followers []*step
		for _, s := range stage {
			switch {
			case goesLast(s):
				waiting = append(waiting, s)
			case hasPortOnTrial && p.isRunningWorker(s):
				followers = append(followers, s)
			default:
				first = append(first, s)
			}
		}
		stages = append(stages, first, followers)
		if !slices.ContainsFunc(slices.Concat(p.plan.stages[i+1:]...), isAwaited) {
			stages = append(stages, waiting)
			waiting = nil
		}
	}
	p.plan.stages = slices.DeleteFunc(stages, func(stage []*step) bool { return len(stage) == 0 })
}

// isRunningWorker reports whether a step changes a workload without a port that can wait for the trials of others. Jobs, and the
// workloads that are new or down, cannot, because the one on trial may need them.
func (p *planner) isRunningWorker(s *step) bool {
	isRunning := s.live != nil && (isServing(s.live) || is(s.live, apply.CronJob))
	return isRunning && s.action == changes && isStoppable(s.object) && !p.hasPort(s.object)
}

// neededWorkloads names the Compose workloads that another service depends on, or proxies to.
func (p *planner) neededWorkloads() sets.Set[string] {
	needed := sets.New[string]()
	if p.files == nil {
		return needed
	}
	for _, service := range p.files.Services() {
		for _, name := range service.DependsOn {
			needed.Insert(compose.WorkloadName(name))
		}
	}
	for _, u := range p.objects() {
		needed.Insert(backendsOf(u)...)
	}
	return needed
}

// hasPort reports whether a workload's containers, or the Services that lead to it, declare a port.
func (p *planner) hasPort(workload object) bool {
	declaresPort := func(c corev1.Container) bool { return len(c.Ports) > 0 }
	leadsToPort := func(u object) bool { return selects(u, workload) && len(field[[]any](u, "spec.ports")) > 0 }
	return slices.ContainsFunc(typedPodSpec(workload).Containers, declaresPort) || slices.ContainsFunc(p.objects(), leadsToPort)
}

// selects reports whether an object is a Service that leads to the pods of a workload. It converts neither of them, because it is
// called for every pair.
func selects(u, workload object) bool {
	if !is(u, apply.Service) || u.GetNamespace() != workload.GetNamespace() {
		return false
	}
	selector := field[map[string]any](u, "spec.selector")
	podLabels := field[map[string]any](&unstructured.Unstructured{Object: podTemplate(workload)}, "metadata.labels")
	for name, value := range selector {
		if text, isText := value.(string); !isText || podLabels[name] != text {
			return false
		}
	}
	return len(selector) > 0
}
