package deploy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/holtapi"
)

// action is what a step does to its object, as the plan prints it.
type action string

const (
	creates  action = "create"
	changes  action = "change"
	replaces action = "replace"
	restarts action = "restart"
	starts   action = "start"
	stops    action = "stop"
	deletes  action = "delete"
	prunes   action = "prune"
	keeps    action = "keep"
	// leavesAlone is the action for an object that is already as it should be, or that the command must not touch.
	leavesAlone action = "unchanged"
)

// step is what a command does with one object. Its writes happen in the order of their fields.
type step struct {
	action action
	// object is as the files or the release have it, or else as it is in the cluster. live is nil if it does not exist yet.
	object, live object
	// previous is the latest other version of a Compose Job, or nil.
	previous object
	// reason explains the action, unless that is obvious.
	reason string

	before []patch
	// removes are deleted, and must be gone with their pods before the step goes on.
	removes []object
	applies object
	after   []patch
	// run is set if the step starts a Compose Job or a service that may finish.
	run *taskRun
	// evicts are broken pods that would hold the workload up. They are deleted once its controller has seen the writes.
	evicts []object
	// appliesLast, unless nil, is applied once all stages have rolled out.
	appliesLast object

	// replacesPods is set if the step stops the object's present pods, and expectsPods if it must not end up scaled to 0.
	replacesPods, expectsPods bool
	// mustBeHealthy is set if another service waits for this one's health check, so that finishing is a failure.
	mustBeHealthy bool
	// outcome replaces "is ready" for a task that the step does not run.
	outcome string
	// earlierTrials has the evidence that each revision had before the command, unless it has been tried again since.
	earlierTrials map[types.UID]string
}

// patch is a merge patch of fields that the project's files do not set. Later deploys leave those alone.
type patch struct {
	target  object
	content map[string]any
}

// plan is everything that a command does to a project.
type plan struct {
	// stages are carried out in order, and the steps of each together.
	stages [][]*step
	// leftovers are the project's objects that the command does not want. They are pruned at the very end, or kept.
	leftovers []*step
	// notes are the warnings and notes for the user, as whole lines.
	notes []string
	// skipsTrials lets every new version pass its guard. isRollback is set for a plan that restores a release.
	skipsTrials, isRollback bool
	// unwanted has the leftovers that are pruned even if pods would use them, provided that those can do without.
	unwanted sets.Set[key]
}

func (p *plan) steps() []*step { return slices.Concat(p.stages...) }

func (p *plan) note(format string, args ...any) {
	p.notes = append(p.notes, fmt.Sprintf(format, args...))
}

// objectsOf returns the objects of the steps that have one of the actions, or of all steps if there is none.
func objectsOf(steps []*step, actions ...action) (all []object) {
	for _, s := range steps {
		if len(actions) == 0 || slices.Contains(actions, s.action) {
			all = append(all, s.object)
		}
	}
	return all
}

func (p *plan) toPrune() []object { return objectsOf(p.leftovers, prunes) }

// changesNothing reports whether the plan only waits for what is there.
func (p *plan) changesNothing() bool {
	return len(objectsOf(p.steps(), leavesAlone)) == len(p.steps()) && len(p.toPrune()) == 0
}

// version is what a deploy or a rollback wants a project to be.
type version struct {
	stages    [][]object
	isCompose bool
	// files is the translation of the Compose files. It is nil for manifests and for a rollback.
	files     *compose.Project
	selection selection
	// claims has the PVCs of each Compose workload, including those that a partial deploy leaves out.
	claims map[string][]key
	// reruns names the Jobs and finished services that the user wants to run again.
	reruns []string
	// plannedVolumes has the VOLUMEs that were found in the image of each Compose workload.
	plannedVolumes map[string][]string
	// releaseSecrets have the values that convertReleases has taken out of the saved releases.
	releaseSecrets []object
	// dir is where to look for the Git commit.
	dir string
	// isNamed is set if the user has chosen the project's name.
	isNamed bool
	// lacksRules is as in compose.Cluster.
	lacksRules bool
	// rollback is the release to restore, or nil for a deploy. remarks end the notes of its plan.
	rollback *release
	remarks  []string
	// scope, unless nil, has the only objects that a rollback may prune.
	scope sets.Set[key]
	// created has the ConfigMaps and Secrets that the rejected deploy has created, and that the restored pods would read if they stayed.
	created sets.Set[key]
	// undoesAll is set if taking a deploy back leaves the whole project on its newest release.
	undoesAll bool
	// isUnguarded is set if the user accepts the version without trials, and whatever it does to the sites.
	isUnguarded bool
	// immutable has the objects that cannot be changed in place, and protected has the error for each Namespace that the user may
	// not change.
	immutable sets.Set[key]
	protected map[key]error
}

func (v *version) objects() []object { return slices.Concat(v.stages...) }

// planner makes the plan that takes a project from its live objects to a version. draft comes first. The cluster then says what
// applying the draft's objects would change, and settle completes the plan with that.
type planner struct {
	plan
	*version
	project project
	live    state
	// hasVerdicts is as PlanReport.Verdicts. It must be set before settle.
	hasVerdicts bool
	// ownBaseline is set once the deploy has measured the sites itself.
	ownBaseline *baseline
	// followsUnfinished is set if an earlier deploy had not succeeded when the plan was made, and followsAbandoned if that has not
	// been taken back either.
	followsUnfinished, followsAbandoned bool
	// backsUp has the namespaces that get a recovery point before anything changes.
	backsUp []string
}

func (p *planner) draft() error {
	p.isRollback = p.rollback != nil
	p.skipsTrials = p.isRollback || p.isUnguarded
	p.followsUnfinished = len(p.project.history.Unfinished) > 0
	p.unwanted = p.created
	p.followsAbandoned = p.project.history.IsAbandoned
	autoscaled := p.autoscaled()
	for _, objects := range p.version.stages {
		var stage []*step
		for _, u := range objects {
			s := &step{action: changes, object: u, live: p.live.get(u), applies: u}
			if err := p.label(s); err != nil {
				return err
			}
			if err := p.draftStep(s); err != nil {
				return err
			}
			if autoscaled.Has(keyOf(u)) {
				s.keepReplicas()
			}
			// The preview must not take the default guard for a change.
			s.setDefaultGuard(s.live != nil && guard.IsAutomatic(s.live.GetAnnotations()))
			stage = append(stage, s)
		}
		p.plan.stages = append(p.plan.stages, stage)
	}
	if err := p.findLeftovers(); err != nil {
		return err
	}
	return p.checkData()
}

// label makes an object part of the project. Projects may share only Namespaces and CRDs, which keep the label of the
// first project that applied them.
func (p *planner) label(s *step) error {
	id := p.project.record.id()
	if s.live != nil {
		id = cmp.Or(s.live.GetLabels()[partOfLabel], id)
	}
	if id != p.project.record.id() && !is(s.object, apply.Namespace, apply.Definition) {
		return fmt.Errorf("%s belongs to another project, not to %s: choose another namespace with -n, set --name to the other project's name, "+
			"or remove the object's label %s", keyOf(s.object), p.project.name, partOfLabel)
	}
	s.object.SetLabels(labels.Merge(s.object.GetLabels(), labels.Set{partOfLabel: id}))
	return nil
}

func (p *planner) draftStep(s *step) error {
	u := s.object
	s.expectsPods = !isScaledToZero(u) && (hasReplicas(u) || s.live == nil || !isScaledToZero(s.live) || isStopped(s.live))
	switch {
	case s.live == nil:
		s.action = creates
		p.followPreviousJob(s)
		if p.rollback != nil && p.rollback.hadFinished(u) {
			park(s)
		}
	case p.mustReplace(s):
		s.action = replaces
		s.removes = []object{s.live}
	case s.live.GetDeletionTimestamp() != nil:
		return fmt.Errorf("%s is being deleted: deploy again when it is gone", keyOf(u))
	case is(u, apply.Namespace) && p.leavesNamespace(s):
		s.action = leavesAlone
		s.applies = nil
	case p.staysFinished(s):
		park(s)
	case isStoppable(s.live) && isStopped(s.live) && !s.staysAtZero():
		s.after = append(s.after, resumption(s))
	}
	if p.files != nil && is(u, apply.Job) && s.action != changes {
		p.supersede(s)
	}
	return nil
}

// mustReplace reports whether the live object has to be deleted and created again.
func (p *planner) mustReplace(s *step) bool {
	if is(s.object, apply.Job) {
		s.reason = p.rerunReason(s.live)
		if s.reason != "" || hasFailed(s.live) || s.live.GetDeletionTimestamp() != nil {
			return true
		}
	}
	return p.immutable.Has(keyOf(s.object))
}

// leavesNamespace reports whether an existing Namespace is left untouched. A manifest that gives nothing but the name must
// not remove the labels that an administrator has set.
func (p *planner) leavesNamespace(s *step) bool {
	onlyName := len(s.object.GetLabels()) == 1 && len(s.object.GetAnnotations()) == 0 // the one label is partOfLabel
	isOurs := s.live.GetLabels()[partOfLabel] == p.project.record.id()
	if p.isCompose || (onlyName && !isOurs) {
		return true
	}
	err := p.protected[keyOf(s.object)]
	if err != nil {
		p.note("Note: %s stays as it is: %v", keyOf(s.object), err)
	}
	return err != nil
}

// settle drops the writes that would change nothing, and adds those that depend on whether a workload gets new pods.
func (p *planner) settle(previewed []holtapi.PlannedObject) {
	results := byName(previewed)
	for _, s := range p.steps() {
		if s.action != changes {
			continue
		}
		result := results[keyOf(s.object).String()]
		s.replacesPods = slices.ContainsFunc(result.Fields, func(f holtapi.ChangedField) bool { return strings.HasPrefix(f.Path, "spec.template") })
		if result.Action == holtapi.ActionUnchanged && len(s.before)+len(s.after) == 0 {
			s.action = leavesAlone
		}
		// An apply that changes no value still takes over the fields of others.
		if s.action == leavesAlone && wasApplied(s.live) && !slices.ContainsFunc(s.live.GetManagedFields(), isAdoptable) {
			s.applies = nil
		}
	}
	for _, s := range p.steps() {
		p.settleTask(s)
		p.retryIfRejected(s)
		s.setDefaultGuard(p.hasVerdicts)
		if s.replacesPods {
			s.earlierTrials = p.live.workload(s.live).evidenceByRevision()
		}
	}
	p.restartAddressHolders()
	evictBrokenPods(p.steps(), p.live)
	p.tryPortsFirst()
	p.routeOnceReady()
	p.bridgeSelectors()
	p.warnIfUnguarded()
	p.warnOfMovedPorts()
	p.notes = append(p.notes, p.remarks...)
}

// byName indexes the objects of the cluster's preview by what key.String returns for them.
func byName(previewed []holtapi.PlannedObject) map[string]holtapi.PlannedObject {
	all := map[string]holtapi.PlannedObject{}
	for _, o := range previewed {
		all[key{schema.GroupKind{Kind: o.Kind}, o.Namespace, o.Name}.String()] = o
	}
	return all
}
