package deploy

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/contract/workloads/podconfig"
	"github.com/holt-project/holt/internal/holtapi"
)

// previewPlan reads what the plan for a version depends on, and makes that plan.
func (d *Deployed) previewPlan(ctx context.Context, v *version) (p *planner, report holtapi.PlanReport, err error) {
	if err := d.readFor(ctx, v); err != nil {
		return nil, report, err
	}
	p = &planner{version: v, project: d.project, live: d.state()}
	d.tryChanges(ctx, v, p.live)
	if err := p.draft(); err != nil {
		return nil, report, err
	}
	if report, err = d.preview(ctx, p.previewRequest()); err != nil {
		return nil, report, err
	}
	p.hasVerdicts = report.Verdicts
	p.settle(report.Objects)
	return p, report, checkNodes(v.objects(), report)
}

// makePlan makes the plan for a version, and prints it. It fails if the plan would.
func (d *Deployed) makePlan(ctx context.Context, v *version) (*planner, error) {
	p, report, err := d.previewPlan(ctx, v)
	if err != nil {
		return nil, err
	}
	hasConflicts := p.dropPrunedConflicts(report.Objects)
	p.notes = append(p.notes, d.unknownNodes(ctx, v.objects())...)
	dataErr := d.planForData(ctx, p)
	d.printPlan(&p.plan, v.isCompose, &report)
	if dataErr != nil {
		return nil, dataErr
	}

	// A pod that stays pending in the plan fails only a dry run. In the real cluster it may still get a node, because
	// Jobs finish and drivers create volumes there.
	rejected := slices.ContainsFunc(report.Objects, func(o holtapi.PlannedObject) bool { return o.Action == holtapi.ActionRefused })
	dryRunFails := d.DryRun && !report.Succeeds()
	if rejected || hasConflicts || len(report.Blocked) > 0 || dryRunFails {
		return nil, errors.New("the deploy would not succeed: see the reasons above")
	}
	if err := checkOutage(v.objects(), report.Pods); err != nil {
		return nil, err
	}
	if err := p.checkCertificates(ctx, d.get); err != nil {
		return nil, err
	}
	return p, d.confirmDiscard(ctx, &p.plan, p.live)
}

// readFor adds the kinds and namespaces of a version to the record, and reads them.
func (d *Deployed) readFor(ctx context.Context, v *version) error {
	for _, u := range append(v.objects(), v.releaseSecrets...) {
		d.record.add(u)
	}
	if err := d.load(ctx, d.record); err != nil {
		return err
	}
	live := d.state()
	var unlisted []object
	for _, u := range v.objects() {
		err := live.forbidden[kindOf(u)]
		if err != nil && (isWorkload(u) || isPublic(u)) { // the wait for it would never end
			return explainForbidden(err)
		}
		if live.get(u) == nil && (err != nil || u.GetNamespace() == "") {
			unlisted = append(unlisted, u)
		}
	}
	if v.rollback == nil { // a rollback prunes nothing outside its namespace
		if err := d.loadDependents(ctx, d.record, byKey(v.objects())); err != nil {
			return err
		}
	}
	return together(unlisted, func(_ int, u object) error {
		_, err := d.get(ctx, u)
		return err
	})
}

// tryChanges fills v.immutable and v.protected. It ignores all other errors, because the preview meets them again.
func (d *Deployed) tryChanges(ctx context.Context, v *version, live state) {
	doubtful := slices.DeleteFunc(v.objects(), func(u object) bool {
		switch present := live.get(u); {
		case present == nil:
			return true
		case is(u, apply.Service):
			return isHeadless(u) == isHeadless(present)
		}
		return v.isCompose || !is(u, apply.Namespace, apply.Job, apply.Pod, apply.ReplicaSet)
	})
	results := make([]object, len(doubtful))
	failures := make([]error, len(doubtful))
	_ = together(doubtful, func(i int, u object) error {
		labeled := u.DeepCopy()
		labeled.SetLabels(labels.Merge(u.GetLabels(), labels.Set{partOfLabel: d.record.id()}))
		results[i], failures[i] = d.cluster.DryRun(ctx, labeled)
		return nil
	})
	v.immutable = sets.New[key]()
	v.protected = map[key]error{}
	for i, u := range doubtful {
		switch {
		case is(u, apply.Namespace):
			if apierrors.IsForbidden(failures[i]) {
				v.protected[keyOf(u)] = failures[i]
			}
		case apierrors.IsInvalid(failures[i]), failures[i] == nil && keepsOldPods(live.get(u), results[i]):
			v.immutable.Insert(keyOf(u))
		}
	}
}

// keepsOldPods reports whether the API accepts a change, but nothing would restart the containers with it.
func keepsOldPods(live, changed object) bool {
	if is(live, apply.Pod) {
		hasSameConfiguration := live.GetAnnotations()[podconfig.VersionAnnotation] == changed.GetAnnotations()[podconfig.VersionAnnotation]
		return !hasSameConfiguration || !reflect.DeepEqual(apply.PodSpec(live), apply.PodSpec(changed))
	}
	return is(live, apply.ReplicaSet) && !reflect.DeepEqual(podTemplate(live), podTemplate(changed))
}

func (p *planner) previewRequest() (request holtapi.PlanRequest) {
	for _, s := range append(p.steps(), &step{applies: p.project.record.object()}) {
		if s.applies == nil {
			continue
		}
		raw, _ := s.asItWillRun().MarshalJSON() // it was decoded from JSON
		request.Objects = append(request.Objects, raw)
		if s.action == replaces {
			request.Replace = append(request.Replace, s.live.GetUID())
		}
	}
	return request
}

// unknownNodes warns of the Compose services that are pinned to a node that does not exist, which is usually a typo. It says
// nothing to a user who may not list the Nodes.
func (d *Deployed) unknownNodes(ctx context.Context, objects []object) (notes []string) {
	pinned := slices.DeleteFunc(objects, func(u object) bool { return !isComposeService(u) || pinnedNode(u) == "" })
	if len(pinned) == 0 {
		return nil
	}
	nodes, err := d.cluster.List(ctx, nodeKind, "")
	for _, u := range pinned {
		isPinnedTo := func(node object) bool { return node.GetLabels()[corev1.LabelHostname] == pinnedNode(u) }
		if err == nil && !slices.ContainsFunc(nodes, isPinnedTo) {
			notes = append(notes, fmt.Sprintf("Warning: %s is pinned to the node %s, which does not exist. Compare that name with kubectl get nodes.",
				apply.Name(u), pinnedNode(u)))
		}
	}
	return notes
}

// checkNodes fails if a pod could land on a node that would run its health check or its hooks without the values of their variables.
func checkNodes(objects []object, report holtapi.PlanReport) error {
	for _, u := range objects {
		if !report.SecretArguments && composepod.HasSecretArguments(templateOf(u).Annotations) {
			return fmt.Errorf("the health check or a hook of %s uses a variable, and some servers or nodes are too old to read it from a Secret: "+
				"run holt upgrade --to FILE or wait until it has finished, and delete the Nodes of machines that are gone", serviceName(u))
		}
	}
	return nil
}

// dropPrunedConflicts removes the warnings about hosts and ports whose holders the deploy prunes, and reports whether other
// conflicts remain.
func (p *plan) dropPrunedConflicts(planned []holtapi.PlannedObject) (remain bool) {
	for i := range planned {
		o := &planned[i]
		for _, conflict := range o.Conflicts {
			if slices.ContainsFunc(p.toPrune(), func(old object) bool { return keyOf(old).String() == conflict.Holder }) {
				o.Warnings = slices.DeleteFunc(o.Warnings, func(warning string) bool { return warning == conflict.Message })
			} else {
				remain = true
			}
		}
	}
	return remain
}

// checkOutage fails if the plan stops the pods of a Recreate Deployment, but finds no node for any of its new pods.
func checkOutage(objects []object, pods []holtapi.PlannedPod) error {
	for _, u := range objects {
		would := func(action holtapi.PlanAction) bool {
			return slices.ContainsFunc(pods, func(p holtapi.PlannedPod) bool {
				// The pods of a Deployment are called NAME-HASH-RANDOM.
				suffix, ok := strings.CutPrefix(p.Name, u.GetName()+"-")
				return ok && strings.Count(suffix, "-") == 1 && p.Namespace == u.GetNamespace() && p.Action == action
			})
		}
		if isRecreated(u) && would(holtapi.ActionEnd) && would(holtapi.ActionWait) && !would(holtapi.ActionCreate) {
			return fmt.Errorf("this deploy would take %s down, because no node can run its new pod: fix the problem above, or scale the workload to 0 first", apply.Name(u))
		}
	}
	return nil
}
