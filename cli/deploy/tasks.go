package deploy

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
)

// The cluster decides when a Compose Job or service has finished. This file decides whether it runs again.

const (
	// parkedAnnotation marks a Deployment at 0 replicas, or a Job with 0 completions, that counts as finished although its present
	// template has not run. v0.4.0 marked every finished service like that.
	parkedAnnotation = "holt.dev/finished"
	// seenClaimsAnnotation is on a Job, or a service that may finish. It has the hash of the pod template, followed by the UIDs of the
	// PVCs that the service and its dependencies had during the runs of that version. The entries are separated by commas.
	seenClaimsAnnotation = "holt.dev/seen-claims"
	// supersededAnnotation marks a Job after which another version has started. Its results may have been overwritten, so it must run
	// again if the files go back to it.
	supersededAnnotation = "holt.dev/superseded"

	nextAfterFailedJob = "fix the cause; the next deploy runs the Job again"
)

// taskRun says what seenClaimsAnnotation must have once a task has started. The UIDs of new PVCs are not known before that.
type taskRun struct {
	seen   []string
	claims []key
}

// annotation returns the value of seenClaimsAnnotation.
func (r *taskRun) annotation(live state) string {
	entries := slices.Clone(r.seen)
	for _, k := range r.claims {
		if claim := live.objects[k]; claim != nil && !slices.Contains(entries, string(claim.GetUID())) {
			entries = append(entries, string(claim.GetUID()))
		}
	}
	return strings.Join(entries, ",")
}

func isParked(live object) bool {
	return live.GetAnnotations()[parkedAnnotation] != "" && isScaledToZero(live)
}

// hasFinished reports whether a Deployment has run to its end. live may be nil.
func hasFinished(live object) bool {
	if live == nil || !is(live, apply.Deployment) {
		return false
	}
	return isParked(live) || composepod.HasFinished(typed[appsv1.Deployment](live.Object))
}

func isSuperseded(job object) bool { return job.GetAnnotations()[supersededAnnotation] != "" }

func isUnfinishedJob(u object) bool { return is(u, apply.Job) && !rolledOut(u) && !hasFailed(u) }

func isDone(live object) bool { return hasFinished(live) || is(live, apply.Job) && rolledOut(live) }

// seenClaims returns the entries of seenClaimsAnnotation, or nil.
func seenClaims(live object) []string {
	return strings.FieldsFunc(live.GetAnnotations()[seenClaimsAnnotation], func(r rune) bool { return r == ',' })
}

func templateHash(u object) string {
	template, _ := json.Marshal(podTemplate(u)) // it was decoded from JSON
	sum := sha256.Sum256(template)
	return fmt.Sprintf("%x", sum[:8])
}

// rerunReason says why a Job or a finished service must run again even if it is unchanged. It returns "" if it need not.
func (p *planner) rerunReason(live object) string {
	switch {
	case p.files == nil:
		return ""
	case isSuperseded(live):
		return "runs again because another version has run since"
	case !isDone(live):
		return ""
	case slices.ContainsFunc(p.reruns, func(service string) bool { return compose.WorkloadName(service) == serviceName(live) }):
		return "runs again because you have named it"
	case p.isAwaitedAsHealthy(live):
		return "runs again because another service needs it to be healthy"
	}
	if claim := p.unseenClaim(live); claim != "" {
		return "runs again because it has never run with the PVC " + claim
	}
	return ""
}

func (p *planner) isAwaitedAsHealthy(u object) bool {
	isIt := func(s compose.Service) bool { return s.Workload == u.GetName() && s.MustBecomeHealthy }
	return slices.ContainsFunc(p.files.Services(), isIt)
}

// unseenClaim returns the name of a PVC behind a finished task with which that has never run, as when a database starts out empty
// again. A task that has no record of its PVCs counts as having seen the older ones.
func (p *planner) unseenClaim(live object) string {
	seen := seenClaims(live)
	for _, k := range p.claimsBehind(serviceName(live)) {
		claim := p.live.objects[k]
		switch {
		case claim == nil:
		case slices.Contains(seen, string(claim.GetUID())):
			continue
		case len(seen) == 0 && !claim.GetCreationTimestamp().After(live.GetCreationTimestamp().Time):
			continue
		}
		return k.name
	}
	return ""
}

// claimsBehind returns the PVCs of a workload, and of all services that it depends on.
func (p *planner) claimsBehind(workload string) (claims []key) {
	needed := sets.New[string]()
	for _, s := range slices.Backward(p.files.Services()) {
		if s.Workload == workload || needed.Has(s.Name) {
			needed.Insert(s.DependsOn...)
			claims = append(claims, p.claims[s.Workload]...)
		}
	}
	return claims
}

// staysFinished reports whether a service must get its new template without running it. The cluster would run any new template, but
// a rollback runs no task, and neither should the changes that a newer Holt makes to the template of v0.4.0.
func (p *planner) staysFinished(s *step) bool {
	if p.rollback != nil {
		return p.rollback.hadFinished(s.object)
	}
	if is(s.live, apply.Job) {
		return s.live.GetAnnotations()[parkedAnnotation] != ""
	}
	if p.files == nil || !hasFinished(s.live) || !mayFinish(s.object) || p.rerunReason(s.live) != "" {
		return false
	}
	if !isParked(s.live) && len(seenClaims(s.live)) > 0 {
		return false
	}
	return p.doesSameWork(s.live, s.object)
}

// doesSameWork compares a task that an earlier Holt may have translated with its present translation.
func (p *planner) doesSameWork(old, present object) bool {
	before := templateOf(old)
	if !hasValuesInSecrets(old) {
		// After an error the templates differ, so the task runs as a changed one would.
		_, _ = p.files.MoveValuesToSecrets(serviceName(old), before, p.live.storedData(p.project.record))
	}
	return len(workDifferences(before, templateOf(present))) == 0
}

// followPreviousJob finds the version that a new Job follows. If v0.4.0 has run that, and only the translation has changed, the new Job
// does not run.
func (p *planner) followPreviousJob(s *step) {
	if p.files == nil || !is(s.object, apply.Job) {
		return
	}
	for _, job := range p.live.members(p.project.record) {
		if is(job, apply.Job) && serviceName(job) == serviceName(s.object) && !isSuperseded(job) {
			s.previous = job
		}
	}
	isFromEarlierHolt := s.previous != nil && !hasValuesInSecrets(s.previous)
	if isFromEarlierHolt && isDone(s.previous) && p.rerunReason(s.previous) == "" && p.doesSameWork(s.previous, s.object) {
		park(s)
		s.reason = "does not run again"
	}
}

func mayFinish(u object) bool {
	return is(u, apply.Deployment) && composepod.MayFinish(templateOf(u).Annotations)
}

// park keeps a task from running the template that it gets.
func park(s *step) {
	s.expectsPods = false
	s.outcome = skippedOutcome(s.object)
	s.applies = s.object.DeepCopy()
	s.applies.SetAnnotations(labels.Merge(s.object.GetAnnotations(), labels.Set{parkedAnnotation: "true"}))
	count := "replicas"
	if is(s.object, apply.Job) {
		count = "completions"
	}
	_ = unstructured.SetNestedField(s.applies.Object, int64(0), "spec", count) // the API rejects a spec that is no map
}

func skippedOutcome(u object) string {
	return "has finished earlier, and does not run again. To run it, such as after a restore: holt project deploy " + serviceName(u)
}

// supersede stops the other versions of a Job that are still running, so that two migrations never work on the same data, and marks
// the rest. Each version has its own name, so several can exist until a whole deploy has succeeded.
func (p *planner) supersede(s *step) {
	for _, job := range p.live.members(p.project.record) {
		switch {
		case !is(job, apply.Job) || serviceName(job) != serviceName(s.object) || job.GetName() == s.object.GetName():
		case isUnfinishedJob(job):
			s.removes = append(s.removes, job)
			p.note("Warning: %s has not finished, and will be stopped before %s starts.", apply.Name(job), apply.Name(s.object))
		default:
			s.before = append(s.before, patch{job, annotationPatch(map[string]any{supersededAnnotation: "true"})})
		}
	}
}

// settleTask runs a finished service again if there is a reason, and has each task that runs record its PVCs.
func (p *planner) settleTask(s *step) {
	isTask := is(s.object, apply.Job) || mayFinish(s.object)
	if p.files == nil || !isTask || s.outcome != "" {
		return
	}
	if s.live != nil && isDone(s.live) && s.action != replaces && !s.replacesPods {
		reason := p.rerunReason(s.live)
		if reason == "" && !isParked(s.live) {
			s.outcome = skippedOutcome(s.object)
			return
		}
		restart(s, reason)
	}
	if s.previous != nil && isDone(s.previous) || s.live != nil && isDone(s.live) {
		s.reason = cmp.Or(s.reason, "runs again")
	}
	s.mustBeHealthy = p.isAwaitedAsHealthy(s.object)
	s.run = &taskRun{seen: []string{templateHash(s.object)}, claims: p.claimsBehind(serviceName(s.object))}
	// An earlier run of the same version counts only if its results still stand.
	if s.live != nil && !hasFailed(s.live) && !isSuperseded(s.live) && slices.Contains(seenClaims(s.live), s.run.seen[0]) {
		s.run.seen = seenClaims(s.live)
	}
}

// notePostponedReruns adds to the plan of a partial deploy the tasks that a whole deploy would run for a new PVC.
func (p *planner) notePostponedReruns(members []object) {
	selected := p.selection.workloads(p.files)
	for _, live := range members {
		if !isDone(live) || isSuperseded(live) || selected.Has(serviceName(live)) {
			continue
		}
		if claim := p.unseenClaim(live); claim != "" {
			p.note("Warning: %s has never run with the PVC %s, and is not part of this deploy. The next whole deploy runs it.", serviceName(live), claim)
		}
	}
}
