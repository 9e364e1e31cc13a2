package deploy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/podrules"
)

var neverPruned = []schema.GroupKind{apply.Namespace, apply.Definition, claimKind, {Kind: "PersistentVolume"},
	{Group: "snapshot.storage.k8s.io", Kind: "VolumeSnapshot"}, {Group: "snapshot.storage.k8s.io", Kind: "VolumeSnapshotContent"}}

// neighbourKinds may use a leftover, or be deleted with it. Owners come before their dependents.
var neighbourKinds = []schema.GroupKind{deploymentKind, statefulSetKind, daemonSetKind, cronJobKind, jobKind, replicaSetKind, revisionKind, podKind, claimKind}

// spare gives each leftover that must stay its reason. It never takes a reason away.
func (r *run) spare(ctx context.Context) error {
	neighbours, err := r.neighbours(ctx)
	if err != nil {
		return fmt.Errorf("looking for the users of objects to prune: %w", err)
	}
	for i, l := range r.leftovers {
		r.leftovers[i].stays = cmp.Or(l.stays, holdsData(l.live, neighbours))
	}
	deleted := cascade(neighbours, r.pruned()...)
	remaining := slices.DeleteFunc(neighbours, func(u object) bool { return deleted.Has(u.GetUID()) })
	used := uses(append(remaining, r.objects()...))
	for i, l := range r.leftovers {
		r.leftovers[i].stays = cmp.Or(l.stays, used[keyOf(l.live)])
	}
	return nil
}

func (r *run) neighbours(ctx context.Context) (all []object, err error) {
	namespaces := sets.New[string]()
	for _, old := range r.pruned() {
		namespaces.Insert(old.GetNamespace())
	}
	places := sets.List(namespaces)
	if namespaces.Has("") { // a cluster-scoped object can own a claim in any namespace
		places = []string{""}
	}
	for _, kind := range neighbourKinds {
		list, err := r.cluster.List(ctx, kind, "", places...)
		if err != nil {
			return nil, err
		}
		all = append(all, list...)
	}
	return all, nil
}

// holdsData says how the deletion of an object would lose data. It returns "" if it would not.
func holdsData(old object, neighbours []object) string {
	const next = "; kubectl delete removes it"
	if is(old, neverPruned...) {
		return "it may hold data" + next
	}
	// A claim that a pod owns is ephemeral.
	lasting := slices.DeleteFunc(slices.Clone(neighbours), func(u object) bool { return is(u, podKind) })
	deleted := cascade(lasting, old)
	for _, u := range lasting {
		if deleted.Has(u.GetUID()) && (is(u, claimKind) || field[string](u, "spec.persistentVolumeClaimRetentionPolicy.whenDeleted") == "Delete") {
			return "its claims would be deleted with it" + next
		}
	}
	return ""
}

// cascade returns the roots, and the neighbours that the garbage collector may delete with them.
func cascade(neighbours []object, roots ...object) sets.Set[types.UID] {
	all := sets.New[types.UID]()
	for _, u := range roots {
		all.Insert(u.GetUID())
	}
	for _, u := range neighbours {
		for _, owner := range u.GetOwnerReferences() {
			if all.Has(owner.UID) {
				all.Insert(u.GetUID())
			}
		}
	}
	return all
}

// uses says for each Secret and ConfigMap which of the objects needs it.
func uses(objects []object) map[key]string {
	all := map[key]string{}
	for _, u := range objects {
		pod := &corev1.Pod{Spec: *typed[corev1.PodSpec](podSpec(u))}
		for _, kind := range []schema.GroupKind{secretKind, configMapKind} {
			for _, name := range podrules.References(pod, strings.ToLower(kind.Kind)+"s") {
				k := key{kind, u.GetNamespace(), name}
				all[k] = cmp.Or(all[k], apply.Name(u)+" still names it")
			}
		}
	}
	return all
}
