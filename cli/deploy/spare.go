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

// neverPruned are the kinds that hold data, or whose deletion would delete objects that do.
var neverPruned = []schema.GroupKind{apply.Namespace, apply.Definition, claimKind, {Kind: "PersistentVolume"},
	{Group: "snapshot.storage.k8s.io", Kind: "VolumeSnapshot"}, {Group: "snapshot.storage.k8s.io", Kind: "VolumeSnapshotContent"}}

// neighborKinds may use a leftover, or be deleted along with it. Owners must come before their dependents, because cascade
// follows owner references in a single pass.
var neighborKinds = []schema.GroupKind{deploymentKind, statefulSetKind, daemonSetKind, cronJobKind, jobKind, replicaSetKind, revisionKind, podKind, claimKind}

// protectLeftovers marks the leftovers that must be kept, because they hold data or are still in use. It never removes a
// mark, so a second call cannot cause an object to be pruned that the plan promised to keep.
func (r *run) protectLeftovers(ctx context.Context) error {
	neighbors, err := r.neighbors(ctx)
	if err != nil {
		return fmt.Errorf("checking whether the objects to prune are still in use: %w", err)
	}
	for i, l := range r.leftovers {
		r.leftovers[i].keepReason = cmp.Or(l.keepReason, holdsData(l.live, neighbors))
	}

	// Keep the Secrets and ConfigMaps that any object still needs after the prune. This comes second, because a workload
	// that was kept above counts as such an object.
	deleted := cascade(neighbors, r.toPrune()...)
	remaining := slices.DeleteFunc(neighbors, func(u object) bool { return deleted.Has(u.GetUID()) })
	used := uses(append(r.withoutPlainWorkloads(remaining), r.objects()...))
	usedEarlier := uses(r.history.composeWorkloads())
	for i, l := range r.leftovers {
		r.leftovers[i].keepReason = cmp.Or(l.keepReason, used[keyOf(l.live)])
		if r.leftovers[i].keepReason == "" && usedEarlier[keyOf(l.live)] != "" {
			r.leftovers[i].keepReason = "a rollback would need it"
		}
	}
	return nil
}

// neighbors lists the objects of neighborKinds in every namespace that the prune affects.
func (r *run) neighbors(ctx context.Context) (all []object, err error) {
	namespaces := sets.New[string]()
	for _, old := range r.toPrune() {
		namespaces.Insert(old.GetNamespace())
	}
	searchNamespaces := sets.List(namespaces)
	if namespaces.Has("") { // a cluster-scoped object can own a claim in any namespace
		searchNamespaces = []string{""}
	}
	for _, kind := range neighborKinds {
		list, err := r.cluster.List(ctx, kind, "", searchNamespaces...)
		if err != nil {
			return nil, err
		}
		all = append(all, list...)
	}
	return all, nil
}

// holdsData says how the deletion of an object would lose data. It returns "" if it would not.
func holdsData(old object, neighbors []object) string {
	const next = "; kubectl delete removes it"
	if is(old, neverPruned...) {
		return "it may hold data" + next
	}
	// Leave out pods, because a PVC that a pod owns is an ephemeral volume, which is meant to go with the pod.
	persistent := slices.DeleteFunc(slices.Clone(neighbors), func(u object) bool { return is(u, podKind) })
	deleted := cascade(persistent, old)
	for _, u := range persistent {
		if !deleted.Has(u.GetUID()) {
			continue
		}
		deletesItsClaims := field[string](u, "spec.persistentVolumeClaimRetentionPolicy.whenDeleted") == "Delete"
		if is(u, claimKind) || deletesItsClaims {
			return "its claims would be deleted with it" + next
		}
	}
	return ""
}

// cascade returns the roots, and the neighbors that the garbage collector may delete with them.
func cascade(neighbors []object, roots ...object) sets.Set[types.UID] {
	all := sets.New[types.UID]()
	for _, u := range roots {
		all.Insert(u.GetUID())
	}
	for _, u := range neighbors {
		for _, owner := range u.GetOwnerReferences() {
			if all.Has(owner.UID) {
				all.Insert(u.GetUID())
			}
		}
	}
	return all
}

// uses maps each Secret and ConfigMap that the objects reference to a reason for keeping it.
func uses(objects []object) map[key]string {
	all := map[key]string{}
	for _, u := range objects {
		pod := &corev1.Pod{Spec: *typed[corev1.PodSpec](podSpec(u))}
		for _, kind := range []schema.GroupKind{secretKind, configMapKind} {
			for _, name := range podrules.References(pod, strings.ToLower(kind.Kind)+"s") {
				k := key{kind, u.GetNamespace(), name}
				all[k] = cmp.Or(all[k], apply.Name(u)+" still uses it")
			}
		}
	}
	return all
}
