package namespace

import (
	"context"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/contract/volumes/restorejournal"
)

// This file has --only-missing, which adds objects to a running namespace. It needs no journal, because it can simply be repeated.

// offerToAdd tells the user how to add objects that are left out. Repeating the whole restore with the flag would discard what has been
// written since, and would select a newer point that lacks these objects too.
func (p *plan) offerToAdd(what, flag string) {
	o := p.options
	command := restorejournal.Journal{From: o.Namespace}.ResumeCommand(o.target()) + " " + p.source.selector()
	if p.source.trashed != nil || o.isCopy() || o.IntoExisting {
		command += " --into-existing"
	}
	command += " --only-missing"
	if flag != "" {
		command += " " + flag
	}
	if offer := what + ": " + command; !slices.Contains(p.additions, offer) {
		p.additions = append(p.additions, offer)
	}
}

// planMissing has a step for each saved object that the target lacks, and one that keeps each object that it has.
func (p *plan) planMissing(copier *copier) {
	saved := byKey(p.source.saved.Objects)
	for _, u := range p.source.saved.Objects {
		if isDerived(u, saved) || p.wasBeingDeleted(u) {
			continue
		}
		s := &step{action: creates, saved: u, desired: u.DeepCopy(), live: p.live[keyOf(u)]}
		mayGainSubjects := is(u, bindingKind) && p.options.RoleBindings
		if s.live != nil && !mayGainSubjects {
			s.action = keeps
			p.steps = append(p.steps, s)
			continue
		}
		reason := "workloads and PVCs come back only together with the data"
		if !isWorkload(u) && !is(u, apply.Claim) {
			reason = p.adapt(s.desired, copier)
		}
		if reason != "" {
			p.omit(u, reason)
			continue
		}
		if s.live != nil {
			s.desired = withSubjectsOf(s.live, s.desired)
		}
		asNew(s.desired)
		s.action = actionFor(s)
		p.steps = append(p.steps, s)
	}
}

// withSubjectsOf returns a live binding that also has the subjects of the saved one, unless it grants another role now.
func withSubjectsOf(live, saved object) object {
	merged := live.DeepCopy()
	if !equality.Semantic.DeepEqual(live.Object["roleRef"], saved.Object["roleRef"]) {
		return merged
	}
	subjects := field[[]any](merged.Object, "subjects")
	for _, subject := range field[[]any](saved.Object, "subjects") {
		if !slices.ContainsFunc(subjects, func(present any) bool { return equality.Semantic.DeepEqual(present, subject) }) {
			subjects = append(subjects, subject)
			merged.Object["subjects"] = subjects
		}
	}
	return merged
}

func (r *restorer) addMissing(ctx context.Context) error {
	if err := r.putAll(ctx, func(s *step) bool { return s.action != keeps && isWrittenFirst(s) }); err != nil {
		return err
	}
	if err := r.putAll(ctx, func(s *step) bool { return s.action != keeps && !isWrittenFirst(s) }); err != nil {
		return err
	}
	successors := map[types.UID]types.UID{}
	added := sets.New[types.UID]()
	for _, s := range r.plan.steps {
		if s.action == keeps {
			s.stored = s.live
		}
		if s.action == creates {
			added.Insert(s.saved.GetUID())
		}
		successors[s.saved.GetUID()] = s.stored.GetUID()
	}
	err := together(r.plan.steps, func(s *step) error {
		isAdded := func(ref metav1.OwnerReference) bool { return added.Has(ref.UID) }
		isOrphan := len(s.stored.GetOwnerReferences()) == 0
		regainsOwner := isOrphan && slices.ContainsFunc(s.saved.GetOwnerReferences(), isAdded)
		if s.action != creates && !regainsOwner {
			return nil
		}
		return r.linkObject(ctx, s, successors)
	})
	if err != nil {
		return fmt.Errorf("restore the owners and field managers of %w", err)
	}
	_, err = fmt.Fprintf(r.Out, "Added the missing objects to the namespace %s.\n", r.target())
	return err
}
