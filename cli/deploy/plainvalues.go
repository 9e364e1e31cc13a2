package deploy

import (
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/holtapi"
)

// v0.4.0 put the values of variables into the workloads of a Compose project, and its mounted files into ConfigMaps. This file keeps
// those out of the plan, and removes them from the saved releases and from the old revisions.

func hasValuesInSecrets(u object) bool {
	return u.GetAnnotations()[compose.ValuesInSecretsAnnotation] != ""
}

func mayHavePlainValues(u object) bool {
	return u != nil && is(u, apply.Deployment, apply.DaemonSet) && isComposeService(u) && !hasValuesInSecrets(u)
}

// hidePlainValues removes them from the details of a plan, which often end up in the log of a CI job.
func (s *step) hidePlainValues(fields []holtapi.ChangedField) {
	for i := range fields {
		f := &fields[i]
		if !composepod.MayHoldVariable(f.Path) {
			continue
		}
		if mayHavePlainValues(s.live) {
			f.From = holtapi.HideValue(f.From)
		}
		if mayHavePlainValues(s.object) {
			f.To = holtapi.HideValue(f.To)
		}
	}
}

// convertReleases moves the plain values of the saved releases into Secrets, which it returns. It changes nothing in the cluster.
func (p project) convertReleases(files *compose.Project, live state) ([]object, error) {
	secrets := map[key]object{} // releases often share one
	for _, u := range p.history.composeObjects() {
		if !mayHavePlainValues(u) {
			continue
		}
		template := templateOf(u)
		needed, err := files.MoveValuesToSecrets(u.GetName(), template, live.storedData(p.record))
		if err != nil {
			return nil, fmt.Errorf("moving the values of the saved %s into Secrets: %w", keyOf(u), err)
		}
		setTemplate(u, template)
		annotations := files.PublicAnnotations(u.GetName(), u.GetAnnotations())
		annotations[compose.ValuesInSecretsAnnotation] = "true"
		u.SetAnnotations(annotations)
		for _, secret := range needed {
			secret.SetLabels(map[string]string{partOfLabel: p.record.id()})
			secrets[keyOf(secret)] = secret
		}
	}
	return inOrder(secrets), nil
}

// findPlainRevisions adds the revisions that may show values to the leftovers. The ConfigMaps that only they use go with them.
func (p *planner) findPlainRevisions() {
	const reason = "this revision may show the values of variables or mounted files to everyone who can view it"
	for _, s := range p.steps() {
		if p.files == nil || s.live == nil {
			continue
		}
		for _, child := range p.live.children[s.live.GetUID()] {
			isOld := is(child, apply.ReplicaSet, apply.ControllerRevision) && !hasValuesInSecrets(child)
			if isOld && p.files.MayShowValues(s.live.GetName(), templateOf(child)) {
				p.leftovers = append(p.leftovers, &step{action: prunes, object: child, live: child, reason: reason})
			}
		}
	}
}

// keepCurrentRevisions protects a leftover revision whose pods are still wanted. That happens if what it has beyond the files was added
// by someone else, so that the deploy has not changed the pod template.
func (p *plan) keepCurrentRevisions(live state) {
	for _, l := range p.leftovers {
		owner := metav1.GetControllerOf(l.live)
		if owner == nil || !is(l.live, apply.ReplicaSet, apply.ControllerRevision) {
			continue
		}
		workload := live.service(l.live.GetNamespace(), owner.Name)
		if workload == nil {
			continue
		}
		all := live.workload(workload).revisions
		if len(all) == 0 || all[0].GetUID() == l.live.GetUID() {
			l.keepIf("it is the current revision")
		}
	}
}

// withoutPlainWorkloads leaves out the live workloads with plain values that the plan is about to change, and the pods that they
// own directly. They would otherwise keep their ConfigMaps until the deploy after this one.
func (p *plan) withoutPlainWorkloads(neighbors []object) []object {
	for _, s := range p.steps() {
		if mayHavePlainValues(s.live) && hasValuesInSecrets(s.object) {
			neighbors = slices.DeleteFunc(neighbors, func(other object) bool {
				return other.GetUID() == s.live.GetUID() || is(other, apply.Pod) && metav1.IsControlledBy(other, s.live)
			})
		}
	}
	return neighbors
}
