package deploy

import (
	"context"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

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
	return u != nil && is(u, deploymentKind, daemonSetKind) && isComposeService(u) && !hasValuesInSecrets(u)
}

// hidePlainValues removes them from the plan, which often ends up in the log of a CI job.
func (r *run) hidePlainValues(planned []holtapi.PlannedObject) {
	for _, u := range r.objects() {
		at := slices.IndexFunc(planned, func(o holtapi.PlannedObject) bool {
			return o.Kind == u.GetKind() && o.Namespace == u.GetNamespace() && o.Name == u.GetName()
		})
		if at < 0 {
			continue
		}
		for i := range planned[at].Fields {
			f := &planned[at].Fields[i]
			if !composepod.MayHoldVariable(f.Path) {
				continue
			}
			if mayHavePlainValues(r.live[keyOf(u)]) {
				f.From = holtapi.HideValue(f.From)
			}
			if r.target != nil && mayHavePlainValues(u) {
				f.To = holtapi.HideValue(f.To)
			}
		}
	}
}

// convertReleases moves the plain values of the saved releases into r.releaseSecrets. It changes nothing in the cluster.
func (r *run) convertReleases(ctx context.Context) error {
	if r.project.compose == nil {
		return nil
	}
	read := r.storedData(ctx)
	for _, u := range r.history.composeWorkloads() {
		if !mayHavePlainValues(u) {
			continue
		}
		if err := r.convertWorkload(u, read); err != nil {
			return fmt.Errorf("moving the values of the saved %s into Secrets: %w", keyOf(u), err)
		}
	}
	return nil
}

func (r *run) convertWorkload(u object, read compose.StoredData) error {
	template := typed[corev1.PodTemplateSpec](podTemplate(u))
	if len(template.Spec.Containers) == 0 { // someone has damaged the release, which must not keep anyone from deploying
		return nil
	}
	secrets, err := r.project.compose.MoveValuesToSecrets(u.GetName(), template, read)
	if err != nil {
		return err
	}
	converted, err := runtime.DefaultUnstructuredConverter.ToUnstructured(template)
	if err != nil {
		return err
	}
	field[map[string]any](u, "spec")["template"] = converted
	annotations := r.project.compose.PublicAnnotations(u.GetName(), u.GetAnnotations())
	annotations[compose.ValuesInSecretsAnnotation] = "true"
	u.SetAnnotations(annotations)
	for _, secret := range secrets {
		secret.SetLabels(map[string]string{partOfLabel: r.record.id()})
		r.releaseSecrets[keyOf(secret)] = secret
	}
	return nil
}

// storedData returns a function that reads each of the project's Secrets and ConfigMaps only once.
func (r *run) storedData(ctx context.Context) compose.StoredData {
	known := map[key]map[string][]byte{}
	return func(kind, name string) (map[string][]byte, error) {
		k := key{schema.GroupKind{Kind: kind}, r.record.namespace, name}
		if data, ok := known[k]; ok || name == "" {
			return data, nil
		}
		live, err := r.cluster.Get(ctx, newObject(k.kind, k.namespace, k.name))
		if err != nil || live == nil || live.GetLabels()[partOfLabel] != r.record.id() {
			return nil, err
		}
		known[k] = dataOf(live)
		return known[k], nil
	}
}

func dataOf(live object) map[string][]byte {
	if is(live, secretKind) {
		return typed[corev1.Secret](live.Object).Data
	}
	configMap := typed[corev1.ConfigMap](live.Object)
	data := map[string][]byte{}
	maps.Copy(data, configMap.BinaryData)
	for name, text := range configMap.Data {
		data[name] = []byte(text)
	}
	return data
}

// findPlainRevisions adds the revisions that may show values to the leftovers. The ConfigMaps that only they use go with them.
func (r *run) findPlainRevisions(ctx context.Context) error {
	if r.project.compose == nil {
		return nil
	}
	for _, kind := range []schema.GroupKind{replicaSetKind, revisionKind} {
		revisions, err := r.cluster.List(ctx, kind, compose.ServiceLabel, r.record.namespace)
		if err != nil && !apierrors.IsForbidden(err) { // a user who may not list a kind cannot prune it either
			return err
		}
		for _, revision := range slices.DeleteFunc(revisions, hasValuesInSecrets) {
			for _, live := range r.live {
				if metav1.IsControlledBy(revision, live) && r.project.compose.MayShowValues(live.GetName(), templateOfRevision(revision)) {
					r.leftovers = append(r.leftovers, leftover{live: revision})
				}
			}
		}
	}
	return nil
}

func templateOfRevision(revision object) *corev1.PodTemplateSpec {
	if is(revision, revisionKind) {
		return typed[corev1.PodTemplateSpec](field[map[string]any](revision, "data.spec.template"))
	}
	return typed[corev1.PodTemplateSpec](podTemplate(revision))
}

// keepCurrentRevisions protects a leftover revision whose pods are still wanted. That happens if what it has beyond the files was added
// by someone else, so that the deploy has not changed the pod template.
func (r *run) keepCurrentRevisions(ctx context.Context) error {
	for _, stored := range r.stored {
		isItsRevision := func(l leftover) bool { return metav1.IsControlledBy(l.live, stored) }
		if !slices.ContainsFunc(r.leftovers, isItsRevision) {
			continue
		}
		revisions, err := r.revisions(ctx, stored, selectorOf(stored))
		if err != nil {
			return err
		}
		for i, l := range r.leftovers {
			if len(revisions) > 0 && l.live.GetUID() == revisions[0].GetUID() {
				r.leftovers[i].keepReason = "it is the current revision"
			}
		}
	}
	return nil
}

// withoutPlainWorkloads leaves out the live workloads with plain values that this deploy is about to change, and the pods that they
// own directly. They would otherwise keep their ConfigMaps until the deploy after this one.
func (r *run) withoutPlainWorkloads(neighbors []object) []object {
	if r.project.compose == nil {
		return neighbors
	}
	for _, u := range slices.Clone(neighbors) {
		if !mayHavePlainValues(u) || r.live[keyOf(u)] == nil {
			continue
		}
		neighbors = slices.DeleteFunc(neighbors, func(other object) bool {
			return other == u || is(other, podKind) && metav1.IsControlledBy(other, u)
		})
	}
	return neighbors
}
