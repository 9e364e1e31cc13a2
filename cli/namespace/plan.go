package namespace

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/deploy"
	"github.com/holt-project/holt/internal/contract/volumes/restorejournal"
)

// action is what a restore does to an object, as the plan prints it.
type action string

const (
	creates  action = "create"
	changes  action = "change"
	restarts action = "restart"
	keeps    action = "keep"
)

// step restores one object.
type step struct {
	action action
	// saved is the object as the source has it, and desired is what gets written. That has no owners and no field managers.
	saved, desired object
	// live is the object that the survey has found, or nil. stored is the latest version that the executor has seen.
	live, stored object
	// isStopped is set for a workload that comes back without pods.
	isStopped bool
}

// plan says what a restore does.
type plan struct {
	options Restore
	source  *source
	survey  *survey
	live    map[key]object
	// namespace is the Namespace to create if the target does not exist.
	namespace *corev1.Namespace
	steps     []*step
	claims    []*claimStep
	// deletes has the objects that are newer than the source. Claims are among them only if the user has asked.
	deletes []object
	// omitted has the names of the objects that are left out, and spared of those that stay as they are, by the reason.
	omitted, spared map[string][]string
	// additions has the commands that add omitted objects later.
	additions []string
	// notes are warnings. manual has the steps that remain for the user, and starts the commands that start stopped workloads.
	notes, manual, starts []string
}

func makePlan(from *source, cluster *survey, o Restore) (*plan, error) {
	p := &plan{options: o, source: from, survey: cluster, live: byKey(cluster.objects), omitted: map[string][]string{},
		spared: map[string][]string{}, notes: slices.Clone(from.notes)}
	copier := newCopier(p)
	if o.OnlyMissing {
		p.planMissing(copier)
		return p, nil
	}
	for _, layer := range workloadLayers {
		for _, kind := range layer {
			if cluster.locked.Has(kind) {
				return nil, fmt.Errorf("you may not write objects of the kind %s in the namespace %s; a restore needs the role edit or admin", kind.Kind, o.target())
			}
		}
	}
	p.planNamespace(copier)
	p.planClaims(copier)
	projects := deploy.ProjectsOf(from.saved.Objects)
	if o.isCopy() {
		projects = copier.projects
	}
	saved := byKey(from.saved.Objects)
	for _, u := range from.saved.Objects {
		if is(u, apply.Claim) || isDerived(u, saved) || p.wasBeingDeleted(u) {
			continue
		}
		desired := u.DeepCopy()
		if reason := p.adapt(desired, copier); reason != "" {
			p.omit(u, reason)
			continue
		}
		s := &step{saved: u, desired: desired, live: p.live[keyOf(u)]}
		if isWorkload(u) && (o.isCopy() || p.usesEmptyClaim(u)) && !p.stop(s, projects) {
			continue
		}
		asNew(desired)
		s.action = actionFor(s)
		p.steps = append(p.steps, s)
	}
	p.planDeletions(saved)
	p.noteLimits()
	return p, nil
}

// adapt changes a saved object for the target. It returns the reason if the object is left out.
func (p *plan) adapt(u object, copier *copier) (omitted string) {
	if reason := p.whyOmitted(u); reason != "" || !p.options.isCopy() {
		return reason
	}
	if isCustom(kindOf(u)) && !p.options.CustomResources {
		p.offerToAdd("custom resources", "--custom-resources")
	}
	return copier.edit(u)
}

func (p *plan) omit(u object, reason string) {
	switch {
	case isHistory(u):
	case p.live[keyOf(u)] != nil && !isWorkload(u):
		p.spared[reason] = append(p.spared[reason], apply.Name(u))
	default:
		p.omitted[reason] = append(p.omitted[reason], apply.Name(u))
	}
}

func (p *plan) notef(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(p.notes, text) {
		p.notes = append(p.notes, text)
	}
}

func (p *plan) planNamespace(copier *copier) {
	saved := &p.source.saved.Namespace
	p.namespace = &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: p.options.target(), Labels: map[string]string{}, Annotations: map[string]string{}}}
	for name, value := range saved.Labels {
		p.namespace.Labels[name] = copier.rewriteField(name, value)
	}
	for name, value := range saved.Annotations {
		// Holt's commands and controllers keep their unfinished work in these annotations.
		if name != restorejournal.Annotation && !strings.HasPrefix(name, "volumes.holt.dev/next-claim-") {
			p.namespace.Annotations[name] = copier.rewriteField(name, value)
		}
	}
	if live := p.survey.namespace; live != nil && !maps.Equal(live.Labels, p.namespace.Labels) {
		p.notef("The Namespace itself keeps its present labels, which differ from the saved ones.")
	}
}

// wasBeingDeleted reports whether an object's deletion had begun before that of its namespace.
func (p *plan) wasBeingDeleted(u object) bool {
	deleted := u.GetDeletionTimestamp()
	ofNamespace := p.source.saved.Namespace.DeletionTimestamp
	return deleted != nil && (ofNamespace == nil || deleted.Before(ofNamespace))
}

// whyOmitted returns "" if a saved object is restored. It removes from a RoleBinding the subjects that must not return.
func (p *plan) whyOmitted(u object) string {
	_, isServed := p.survey.resources[u.GroupVersionKind()]
	live := p.live[keyOf(u)]
	switch {
	case !isServed:
		flag := ""
		if p.options.isCopy() {
			flag = "--custom-resources"
		}
		p.offerToAdd("custom resources, once their CRD is installed", flag)
		return fmt.Sprintf("the cluster has no CRD for %s in %s", u.GetKind(), u.GetAPIVersion())
	case p.whyUntouchable(u) != "":
		return p.whyUntouchable(u)
	case is(u, apply.Pod) && hasEnded(u):
		return "it had finished, and would run again"
	case is(u, apply.Job) && jobHasOutcome(u) && isManagedElsewhere(u):
		return "it had finished, and its controller would run it again"
	case is(u, apply.Job) && !jobHasOutcome(u) && isControlledBy(u, apply.CronJob):
		return "it may have finished since, so its CronJob continues with the next run"
	case is(u, apply.Secret) && live != nil && isIssued(live):
		return "it has a certificate that may have been renewed since"
	case is(u, bindingKind) && !p.options.RoleBindings:
		return p.limitBinding(u, live)
	case is(u, siteKinds...) && !p.options.ClaimHosts:
		return p.whyHostIsTaken(u, live)
	}
	return ""
}

// whyUntouchable returns "" unless the restore neither writes nor deletes objects of the kind.
func (p *plan) whyUntouchable(u object) string {
	switch {
	case !p.survey.isAdmin && is(u, quotaKind, limitRangeKind):
		return "only a cluster administrator restores quotas and limits"
	case p.survey.locked.Has(kindOf(u)):
		return "you may not write objects of this kind"
	case kindOf(u).Group == snapshotGroup:
		return "a restore neither takes nor deletes volume snapshots"
	}
	return ""
}

const otherSubjects = "it grants access to others than the namespace's own ServiceAccounts"

func (p *plan) limitBinding(u, live object) string {
	own, hasOthers := ownSubjects(u, p.options.Namespace)
	if hasOthers && (live == nil || !equality.Semantic.DeepEqual(live.Object["subjects"], u.Object["subjects"])) {
		p.offerToAdd("role bindings", "--role-bindings")
	}
	if live != nil {
		if _, liveHasOthers := ownSubjects(live, p.options.target()); liveHasOthers || hasOthers {
			return otherSubjects
		}
	}
	if hasOthers && len(own) == 0 {
		return otherSubjects
	}
	if hasOthers {
		u.Object["subjects"] = own
		p.notef("%s gets back only the namespace's own ServiceAccounts.", apply.Name(u))
	}
	return ""
}

func ownSubjects(binding object, namespace string) (own []any, hasOthers bool) {
	for _, subject := range mapsAt(binding.Object, "subjects") {
		if subject["kind"] == "ServiceAccount" && cmp.Or(field[string](subject, "namespace"), namespace) == namespace {
			own = append(own, subject)
		} else {
			hasOthers = true
		}
	}
	return own, hasOthers
}

// planDeletions finds the live objects that the source does not have.
func (p *plan) planDeletions(saved map[key]object) {
	restored := sets.New[key]()
	for _, s := range p.steps {
		restored.Insert(keyOf(s.desired))
	}
	neededRoles := sets.New[string]()
	for _, u := range p.survey.objects {
		if _, hasOthers := ownSubjects(u, p.options.target()); is(u, bindingKind) && hasOthers && field[string](u.Object, "roleRef.kind") == roleKind.Kind {
			neededRoles.Insert(field[string](u.Object, "roleRef.name"))
		}
	}
	for _, u := range p.survey.objects {
		_, hasOthers := ownSubjects(u, p.options.target())
		// All workloads stop, so one that is left out is deleted too.
		isLeftOut := saved[keyOf(u)] != nil && (!isWorkload(u) || p.sparesPod(u))
		switch {
		case restored.Has(keyOf(u)) || isLeftOut || isDerived(u, p.live) || u.GetDeletionTimestamp() != nil:
		case is(u, apply.ControllerRevision), is(u, apply.Secret) && isIssued(u):
		case p.whyUntouchable(u) != "":
			p.omit(u, p.whyUntouchable(u))
		case p.survey.resumed.hasFilledVolumes(): // the restored workloads may have created it
		case is(u, apply.Claim) && !p.options.DeleteNewerClaims:
			p.omit(u, "it is newer, and keeps its data until you delete it with kubectl")
		case is(u, bindingKind) && hasOthers, is(u, roleKind) && neededRoles.Has(u.GetName()):
			p.omit(u, "it is newer, but somebody's access depends on it")
		default:
			p.deletes = append(p.deletes, u)
		}
	}
}

// sparesPod reports whether a live object is a pod that had already finished when the source was saved.
func (p *plan) sparesPod(live object) bool {
	if !is(live, apply.Pod) || !hasEnded(live) {
		return false
	}
	return slices.ContainsFunc(p.source.saved.Objects, func(u object) bool { return u.GetUID() == live.GetUID() && hasEnded(u) })
}

func actionFor(s *step) action {
	if s.live == nil {
		return creates
	}
	present := s.live.DeepCopy()
	asNew(present)
	isSame := equality.Semantic.DeepEqual(contentOf(present), contentOf(s.desired))
	switch {
	case !isSame && !is(s.live, apply.ControllerRevision):
		return changes
	case isWorkload(s.live):
		return restarts
	}
	return keeps
}

// contentOf returns the parts of an object that say whether it has changed.
func contentOf(u object) map[string]any {
	content := maps.Clone(u.Object)
	delete(content, "status")
	content["metadata"] = []map[string]string{u.GetLabels(), u.GetAnnotations()}
	return content
}

// noteLimits warns about what makes the source less than it seems.
func (p *plan) noteLimits() {
	saved := &p.source.saved
	if p.source.trashed != nil && p.source.trashed.Late {
		p.notef("Some objects may be missing, because the namespace was saved late in its deletion. A recovery point would have them all.")
	}
	withheld := sets.New(saved.Withheld...).Delete(volumes.Resource)
	if len(withheld) > 0 {
		p.notef("You may not read these resources, so they stay as they are: %s.", strings.Join(sets.List(withheld), ", "))
	}
	if unfinishedIn(&saved.Namespace, byKey(saved.Objects)[key{apply.ConfigMap, journalName}]) != nil {
		p.notef("WARNING: the namespace was saved in the middle of another restore, so workloads may be missing. Consider an earlier --point.")
	}
	if !p.options.isCopy() {
		return
	}
	var secrets []string
	for _, s := range p.steps {
		if is(s.desired, apply.Secret) && !isHelmRelease(s.desired) {
			secrets = append(secrets, s.desired.GetName())
		}
	}
	if len(secrets) > 0 {
		p.notef("The copy gets these Secrets, with which it could write to the original's outside services: %s.", strings.Join(secrets, ", "))
	}
	p.notef("Host names that contain .%s.svc are changed to .%s.svc. "+
		"Before you start the copy, check for shorter ones, such as db.%[1]s, and for IP addresses.",
		p.options.Namespace, p.options.Into)
}
