package deploy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/internal/podrules"
)

// neverPruned are the kinds that hold data, or whose deletion would delete objects that do.
var neverPruned = []schema.GroupKind{apply.Namespace, apply.Definition, apply.Claim, {Kind: "PersistentVolume"},
	{Group: "snapshot.storage.k8s.io", Kind: "VolumeSnapshot"}, {Group: "snapshot.storage.k8s.io", Kind: "VolumeSnapshotContent"}}

// neighborKinds may use a leftover, or be deleted along with it. Owners must come before their dependents, because cascade
// follows owner references in a single pass.
var neighborKinds = []schema.GroupKind{apply.Deployment, apply.StatefulSet, apply.DaemonSet, apply.CronJob, apply.Job,
	apply.ReplicaSet, apply.ControllerRevision, apply.Pod, apply.Claim}

// protectLeftovers keeps the leftovers that hold data or are still in use, also by a release in the history. It never takes that
// back, so a second call cannot cause an object to be pruned that the plan promised to keep.
func (p *plan) protectLeftovers(live state, h *history) error {
	var neighbors []object
	for _, kind := range neighborKinds {
		if err := live.forbidden[kind]; err != nil && len(p.toPrune()) > 0 {
			return fmt.Errorf("checking whether the objects to prune are still in use: %w", err)
		}
		neighbors = append(neighbors, live.ofKind(kind)...)
	}
	for _, l := range p.leftovers {
		l.keepIf(holdsData(l.live, neighbors))
	}

	// Keep the Secrets and ConfigMaps that any object still needs after the prune. This comes second, because a workload
	// that was kept above counts as such an object.
	deleted := cascade(neighbors, p.toPrune()...)
	remaining := slices.DeleteFunc(neighbors, func(u object) bool { return deleted.Has(u.GetUID()) })
	users := append(p.withoutPlainWorkloads(remaining), objectsOf(p.steps())...)
	used := uses(users)
	for k := range p.unwanted {
		if used[k] != "" && !isRequiredBy(users, k) {
			delete(used, k)
		}
	}
	usedEarlier := uses(h.composeObjects())
	for _, l := range p.leftovers {
		l.keepIf(used[keyOf(l.live)])
		namesTheirSecrets := len(usedEarlier) > 0 && is(l.live, apply.Secret) && l.live.GetName() == compose.KeySecret
		if usedEarlier[keyOf(l.live)] != "" || namesTheirSecrets {
			l.keepIf("a rollback would need it")
		}
	}
	return nil
}

// keepIf keeps a leftover if there is a reason.
func (s *step) keepIf(reason string) {
	if s.action == prunes && reason != "" {
		s.action = keeps
		s.reason = reason
	}
}

// holdsData says how the deletion of an object would lose data. It returns "" if it would not.
func holdsData(old object, neighbors []object) string {
	const next = "; kubectl delete removes it"
	if is(old, neverPruned...) {
		return "it may hold data" + next
	}
	// Leave out pods, because a PVC that a pod owns is an ephemeral volume, which is meant to go with the pod.
	persistent := slices.DeleteFunc(slices.Clone(neighbors), func(u object) bool { return is(u, apply.Pod) })
	deleted := cascade(persistent, old)
	for _, u := range persistent {
		if !deleted.Has(u.GetUID()) {
			continue
		}
		deletesItsClaims := field[string](u, "spec.persistentVolumeClaimRetentionPolicy.whenDeleted") == "Delete"
		if is(u, apply.Claim) || deletesItsClaims {
			return "its PVCs would be deleted with it" + next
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
		for _, k := range references(u.GetNamespace(), typedPodSpec(u)) {
			all[k] = cmp.Or(all[k], apply.Name(u)+" still uses it")
		}
	}
	return all
}

// isRequiredBy reports whether one of the objects has pods that could not start without a Secret or ConfigMap.
func isRequiredBy(objects []object, source key) bool {
	isSource := func(s podrules.Source) bool {
		return s.Name == source.name && s.Resource == strings.ToLower(source.kind.Kind)+"s"
	}
	return slices.ContainsFunc(objects, func(u object) bool {
		return u.GetNamespace() == source.namespace && slices.ContainsFunc(podrules.RequiredSources(typedPodSpec(u)), isSource)
	})
}

// references returns the Secrets and ConfigMaps that a pod needs.
func references(namespace string, spec *corev1.PodSpec) (all []key) {
	for _, kind := range []schema.GroupKind{apply.Secret, apply.ConfigMap} {
		for _, name := range podrules.References(&corev1.Pod{Spec: *spec}, strings.ToLower(kind.Kind)+"s") {
			all = append(all, key{kind, namespace, name})
		}
	}
	return all
}
