package deploy

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
)

// seenClaimsAnnotation is on a Compose Job or task. It has the hash of the pod template, followed by the UIDs of the PVCs that the
// service and its dependencies had during the runs of that version. The entries are separated by commas.
const seenClaimsAnnotation = "holt.dev/seen-claims"

// seenClaims returns the entries of seenClaimsAnnotation. It returns nil if there are none, or if live is nil.
func seenClaims(live object) []string {
	if live == nil || live.GetAnnotations()[seenClaimsAnnotation] == "" {
		return nil
	}
	return strings.Split(live.GetAnnotations()[seenClaimsAnnotation], ",")
}

// noteSeenClaims records the present PVCs of a Job or task, in addition to those of an earlier run of the same version.
func (r *run) noteSeenClaims(ctx context.Context, u, earlier object) error {
	if r.project.compose == nil { // only the files say what a service depends on
		return nil
	}
	version := templateHash(u)
	entries := seenClaims(earlier)
	if !slices.Contains(entries, version) {
		entries = []string{version}
	}
	claims, err := r.readClaimsBehind(ctx, serviceName(u))
	if err != nil {
		return err
	}
	for _, claim := range claims {
		if claim.GetUID() != "" && !slices.Contains(entries, string(claim.GetUID())) {
			entries = append(entries, string(claim.GetUID()))
		}
	}
	return r.patch(ctx, u, annotationPatch(map[string]any{seenClaimsAnnotation: strings.Join(entries, ",")}))
}

// noteJobStart records the PVCs of a Job that has just been created. The run that it replaces counts only if its results still stand.
func (r *run) noteJobStart(ctx context.Context, job object) error {
	earlier := r.replaced[keyOf(job)]
	if earlier != nil && (!rolledOut(earlier) || isSuperseded(earlier)) {
		earlier = nil
	}
	return r.noteSeenClaims(ctx, job, earlier)
}

// noteClaims must be called while the run still has the objects of all services.
func (r *run) noteClaims() {
	r.claims = map[string][]key{}
	for _, u := range r.objects() {
		if isWorkload(u) {
			r.claims[serviceName(u)] = mountedClaims(u)
		}
	}
}

// decideRerun reports whether a Compose service that has finished must run again, although it is unchanged. That is so if the user has
// named it, or if it has never seen a PVC of its own or of its dependencies, as when a database starts out empty again. It saves the
// reason for the plan.
func (r *run) decideRerun(ctx context.Context, live object) (bool, error) {
	if r.project.compose == nil {
		return false, nil
	}
	name := serviceName(live)
	isNamed := slices.ContainsFunc(r.Services, func(service string) bool { return compose.WorkloadName(service) == name })
	if isNamed && !r.Update {
		r.rerunReasons[keyOf(live)] = "you have named it"
		return true, nil
	}
	unseen, err := r.unseenClaim(ctx, live)
	if unseen != "" {
		r.rerunReasons[keyOf(live)] = "it has never run with the PVC " + unseen
	}
	return unseen != "", err
}

// unseenClaim returns the name of a PVC behind a finished Job or task with which that has never run, or "".
func (r *run) unseenClaim(ctx context.Context, live object) (string, error) {
	claims, err := r.readClaimsBehind(ctx, serviceName(live))
	for _, claim := range claims {
		if claim.GetUID() == "" || !hasSeen(live, claim) {
			return claim.GetName(), nil
		}
	}
	return "", err
}

// announceReruns adds to the plan why an unchanged Job or task runs again.
func (r *run) announceReruns(context.Context) error {
	for _, u := range r.objects() {
		if reason := r.rerunReasons[keyOf(u)]; reason != "" {
			r.say("Note: %s runs again, because %s.", apply.Name(u), reason)
		}
	}
	return nil
}

// announcePostponedReruns adds to the plan of a partial deploy the Jobs and tasks that a whole deploy would run for a new PVC.
func (r *run) announcePostponedReruns(ctx context.Context) error {
	if r.selected == nil {
		return nil
	}
	workloads, err := r.workloads(ctx, nil)
	if err != nil {
		return err
	}
	for _, live := range workloads {
		isDone := hasFinished(live) || is(live, jobKind) && rolledOut(live) && !isSuperseded(live)
		isSelected := slices.ContainsFunc(r.selectedServices(), func(s compose.Service) bool { return s.Workload == serviceName(live) })
		if !isDone || isSelected {
			continue
		}
		unseen, err := r.unseenClaim(ctx, live)
		if err != nil {
			return err
		}
		if unseen != "" {
			r.say("Warning: %s has never run with the PVC %s, and is not part of this deploy. The next whole deploy runs it.", serviceName(live), unseen)
		}
	}
	return nil
}

// hasSeen reports whether a Job or a finished task has run with a PVC. A Job that v0.3.0 has created has no record of that, so it
// counts as having seen the older PVCs.
func hasSeen(live, claim object) bool {
	if is(live, jobKind) && seenClaims(live) == nil {
		return !claim.GetCreationTimestamp().After(live.GetCreationTimestamp().Time)
	}
	return slices.Contains(seenClaims(live), string(claim.GetUID()))
}

// readClaimsBehind returns the PVCs of a workload, and of all services that it depends on. One that does not exist yet has no UID.
func (r *run) readClaimsBehind(ctx context.Context, workload string) (claims []object, err error) {
	needed := sets.New[string]()
	for _, s := range slices.Backward(r.project.compose.Services()) {
		if s.Workload != workload && !needed.Has(s.Name) {
			continue
		}
		needed.Insert(s.DependsOn...)
		for _, k := range r.claims[s.Workload] {
			planned := newObject(k.kind, k.namespace, k.name)
			live, err := r.cluster.Get(ctx, planned)
			if err != nil {
				return nil, err
			}
			claims = append(claims, cmp.Or(live, planned))
		}
	}
	return claims, nil
}

// skippedState returns what the wait prints for a Compose Job or task that had finished before the deploy and does not run again. It
// returns "" for any other object.
func (r *run) skippedState(u object) string {
	k := keyOf(u)
	if r.target != nil && r.finished[k] {
		return "is restored, but a rollback does not run it"
	}
	before := r.live[k]
	if r.project.compose == nil || before == nil {
		return ""
	}
	advice := " in an earlier deploy, and does not run again. To run it, such as after a restore: holt project deploy " + serviceName(u)
	switch {
	case is(u, jobKind) && rolledOut(before) && r.replaced[k] == nil:
		return "is complete: it ran" + advice
	case r.finished[k] && r.tasks[k] == nil:
		return "has finished: it ran" + advice
	}
	return ""
}
