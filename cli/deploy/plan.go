package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/display"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/holtapi"
)

// compare labels the objects, and compares them with their live versions to find those to create, replace or skip.
func (r *run) compare(ctx context.Context) error {
	for _, u := range r.objects() {
		live, err := r.cluster.Get(ctx, u)
		if err != nil {
			return fmt.Errorf("%s: %w", apply.Name(u), err)
		}
		if err := r.label(u, live); err != nil {
			return err
		}
		if err := r.noteIfTask(ctx, u, live); err != nil {
			return err
		}
		if live == nil {
			r.created = append(r.created, u)
			continue
		}
		r.live[keyOf(u)] = live
		// mustReplace and skipsNamespace may send a dry run. After an unexpected error they return false, and the plan
		// checks the object again.
		k := keyOf(u)
		reruns := false
		if is(u, jobKind) && rolledOut(live) {
			if reruns, err = r.decideRerun(ctx, live); err != nil {
				return err
			}
		}
		switch {
		case reruns || r.mustReplace(ctx, u, live):
			r.replaced[k] = live
			if isSuperseded(live) {
				r.rerunReasons[k] = "another version has run since"
			}
		case live.GetDeletionTimestamp() != nil:
			return fmt.Errorf("%s is being deleted: deploy again when it is gone", k)
		case is(u, apply.Namespace):
			r.skipped[k] = r.skipsNamespace(ctx, u, live)
		case r.record.ready[k.String()] == "" && isWorkload(live) && rolledOut(live):
			// The workload is ready, but the record does not say so, because kubectl or an interrupted deploy applied it.
			w, err := r.readWorkload(ctx, live)
			if err != nil {
				return err
			}
			r.rememberReady(w)
		}
	}
	return nil
}

// label makes an object part of the project. Projects may share only Namespaces and CRDs, which keep the label of the
// first project that applied them.
func (r *run) label(u, live object) error {
	id := r.record.id()
	if live != nil {
		id = cmp.Or(live.GetLabels()[partOfLabel], id)
	}
	if id != r.record.id() && !is(u, apply.Namespace, apply.Definition) {
		return fmt.Errorf("%s belongs to another project, not to %s: choose another namespace with -n, set --name to the other project's name, "+
			"or remove the object's label %s", keyOf(u), r.project.name, partOfLabel)
	}
	u.SetLabels(labels.Merge(u.GetLabels(), labels.Set{partOfLabel: id}))
	return nil
}

// skipsNamespace reports whether an existing Namespace is left untouched. A manifest that gives nothing but the name must
// not remove the labels that an administrator has set.
func (r *run) skipsNamespace(ctx context.Context, u, live object) bool {
	onlyName := len(u.GetLabels()) == 1 && len(u.GetAnnotations()) == 0 // the one label is partOfLabel
	isOurs := live.GetLabels()[partOfLabel] == r.record.id()
	if r.project.compose != nil || (onlyName && !isOurs) {
		return true
	}
	// Only Forbidden matters here. After any other error the Namespace is not skipped, so the plan checks it again.
	_, err := r.cluster.DryRun(ctx, u)
	if apierrors.IsForbidden(err) {
		r.say("Note: %s stays as it is: %v", keyOf(u), err)
	}
	return apierrors.IsForbidden(err)
}

// mustReplace reports whether the live object has to be deleted and created again. That applies only to Jobs and Services,
// which have immutable fields and hold no data.
// If the dry run fails for any reason other than Invalid, the Job is not replaced.
func (r *run) mustReplace(ctx context.Context, u, live object) bool {
	switch kindOf(u) {
	case jobKind:
		if hasFailed(live) || isSuperseded(live) || live.GetDeletionTimestamp() != nil {
			return true
		}
		_, err := r.cluster.DryRun(ctx, u)
		return apierrors.IsInvalid(err)
	case serviceKind:
		return isHeadless(u) != isHeadless(live)
	}
	return false
}

func (r *run) showPlan(ctx context.Context) error {
	report, err := r.fetchPlan(ctx)
	if err != nil {
		return err
	}
	if err := r.checkNodes(report); err != nil {
		return err
	}
	r.hidePlainValues(report.Objects)
	r.changed = sets.New[string]()
	for i, o := range report.Objects {
		if o.Action != holtapi.ActionUnchanged {
			r.changed.Insert(key{schema.GroupKind{Kind: o.Kind}, o.Namespace, o.Name}.String())
		}
		for k := range r.replaced {
			if o.Action == holtapi.ActionCreate && o.Kind == k.kind.Kind && o.Namespace == k.namespace && o.Name == k.name {
				report.Objects[i].Action = "replace"
			}
		}
	}
	hasConflicts := r.dropPrunedConflicts(report.Objects)
	report.Objects = append(report.Objects, r.plannedLeftovers()...)
	r.say("The plan for the project %s:", r.project.name)
	if err := display.Plan(r.Out, &report); err != nil {
		return err
	}
	r.warnOfMovedPorts()
	if err := runSteps(ctx, r.announceRestarts, r.announceReruns, r.announcePostponedReruns, r.announceStoppedJobs); err != nil {
		return err
	}
	// A pod that stays pending in the plan fails only a dry run. In the real cluster it may still get a node, because
	// Jobs finish and drivers create volumes there.
	rejected := slices.ContainsFunc(report.Objects, func(o holtapi.PlannedObject) bool { return o.Action == holtapi.ActionRefused })
	dryRunFails := r.DryRun && !report.Succeeds()
	if rejected || hasConflicts || len(report.Blocked) > 0 || dryRunFails {
		return errors.New("the deploy would not succeed: see the reasons above")
	}
	return r.checkOutage(report.Pods)
}

// checkNodes fails if a pod could land on a node that would run its health check or its hooks without the values of their variables.
func (r *run) checkNodes(report holtapi.PlanReport) error {
	for _, u := range r.objects() {
		if !report.SecretArguments && composepod.HasSecretArguments(typed[corev1.PodTemplateSpec](podTemplate(u)).Annotations) {
			return fmt.Errorf("the health check or a hook of %s uses a variable, and some servers or nodes are too old to read it from a Secret: "+
				"run holt upgrade --to FILE or wait until it has finished, and delete the Nodes of machines that are gone", serviceName(u))
		}
	}
	return nil
}

// dropPrunedConflicts removes the warnings about hosts and ports whose holders the deploy prunes, and reports whether other
// conflicts remain.
func (r *run) dropPrunedConflicts(planned []holtapi.PlannedObject) (remain bool) {
	for i := range planned {
		o := &planned[i]
		for _, conflict := range o.Conflicts {
			if slices.ContainsFunc(r.toPrune(), func(old object) bool { return keyOf(old).String() == conflict.Holder }) {
				o.Warnings = slices.DeleteFunc(o.Warnings, func(warning string) bool { return warning == conflict.Message })
			} else {
				remain = true
			}
		}
	}
	return remain
}

// checkOutage fails if the plan stops the pods of a Recreate Deployment, but finds no node for any of its new pods.
func (r *run) checkOutage(pods []holtapi.PlannedPod) error {
	for _, u := range r.objects() {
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

func (r *run) fetchPlan(ctx context.Context) (report holtapi.PlanReport, err error) {
	request := holtapi.PlanRequest{ServerSide: true, ForceConflicts: true, FieldManager: manager, Adopt: adoptedManagers}
	for _, u := range append(r.objects(), r.record.object()) {
		raw, err := r.asItWillRun(u).MarshalJSON()
		if err != nil {
			return report, err
		}
		if !r.skipped[keyOf(u)] {
			request.Objects = append(request.Objects, raw)
		}
	}
	for _, old := range r.replaced {
		request.Replace = append(request.Replace, old.GetUID())
	}
	err = r.cluster.Do(ctx, client.Request{Method: http.MethodPost, Path: holtapi.PathPlan, Body: request, Idempotent: true}, &report)
	if err != nil {
		return holtapi.PlanReport{}, err
	}
	// Hide the project's record.
	report.Objects = slices.DeleteFunc(report.Objects, func(o holtapi.PlannedObject) bool {
		return o.Kind == configMapKind.Kind && o.Name == r.record.name && o.Action != holtapi.ActionRefused
	})
	return report, nil
}
