package namespace

import (
	"context"
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
)

// stopWriters deletes all workloads, and waits until their pods are gone. It deletes no claim, not even through its owner.
func (r *restorer) stopWriters(ctx context.Context) error {
	if r.survey.namespace == nil {
		return nil
	}
	if err := r.holdClaims(ctx); err != nil {
		return err
	}
	for _, layer := range workloadLayers {
		doomed, err := r.list(ctx, layer...)
		if err != nil {
			return err
		}
		doomed = slices.DeleteFunc(doomed, r.plan.sparesPod)
		if slices.Contains(layer, apply.Pod) && len(doomed) > 0 {
			r.Note("Stopping the pods.")
			if err := r.detachClaims(ctx); err != nil {
				return err
			}
		}
		if err := together(doomed, func(u object) error { return r.deleteWorkload(ctx, u) }); err != nil {
			return err
		}
		if err := r.awaitGone(ctx, doomed); err != nil {
			return err
		}
	}
	return nil
}

func (r *restorer) list(ctx context.Context, kinds ...schema.GroupKind) (all []object, err error) {
	for _, kind := range kinds {
		objects, err := r.applier.List(ctx, kind, "", r.target())
		if err != nil {
			return nil, fmt.Errorf("list the objects of the kind %s: %w", kind.Kind, err)
		}
		all = append(all, objects...)
	}
	return all, nil
}

// holdClaims marks the claims whose data is about to be replaced, so that no new pod starts on them.
func (r *restorer) holdClaims(ctx context.Context) error {
	return together(r.plan.claims, func(c *claimStep) error {
		if c.origin != fromBackup || c.isReplaced {
			return nil
		}
		live, err := r.liveClaim(ctx, c)
		if live == nil || live.GetAnnotations()[runAnnotation] == r.journal.ID {
			return err
		}
		annotations := map[string]any{runAnnotation: r.journal.ID, transfer.IncompleteAnnotation: "true"}
		return r.patchMetadata(ctx, live, map[string]any{"annotations": annotations})
	})
}

// detachClaims takes away the claims that a StatefulSet has given to its pods, which would be deleted along with them.
func (r *restorer) detachClaims(ctx context.Context) error {
	all, err := r.list(ctx, apply.Claim)
	if err != nil {
		return err
	}
	return together(all, func(claim object) error {
		owners := claim.GetOwnerReferences()
		others := slices.DeleteFunc(slices.Clone(owners), func(ref metav1.OwnerReference) bool { return keyOfOwner(ref).GroupKind == apply.Pod })
		if isEphemeral(claim) || len(others) == len(owners) {
			return nil
		}
		return r.patchMetadata(ctx, claim, map[string]any{"ownerReferences": others})
	})
}

func (r *restorer) deleteWorkload(ctx context.Context, u object) error {
	var patch map[string]any
	switch {
	case is(u, apply.StatefulSet): // or its controller could make it the owner of a claim again just before it disappears
		retain := appsv1.RetainPersistentVolumeClaimRetentionPolicyType
		policy := appsv1.StatefulSetPersistentVolumeClaimRetentionPolicy{WhenDeleted: retain, WhenScaled: retain}
		patch = map[string]any{"spec": map[string]any{"persistentVolumeClaimRetentionPolicy": policy}}
	case is(u, apply.Pod): // no other pod takes over, so its clients need no time to move
		patch = map[string]any{"metadata": map[string]any{"annotations": map[string]any{composepod.SkipPauseAnnotation: "true"}}}
	}
	if patch != nil {
		if _, err := r.applier.Merge(ctx, u, journalName, patch); ignoreNotFound(err) != nil {
			return err
		}
	}
	return r.delete(ctx, u)
}

// awaitGone waits until deleted objects have disappeared.
func (r *restorer) awaitGone(ctx context.Context, deleted []object) error {
	uids := sets.New[types.UID]()
	kinds := sets.New[schema.GroupKind]()
	for _, u := range deleted {
		uids.Insert(u.GetUID())
		kinds.Insert(kindOf(u))
	}
	return r.await(ctx, func() (string, error) {
		all, err := r.list(ctx, kinds.UnsortedList()...)
		for _, u := range all {
			if uids.Has(u.GetUID()) {
				return fmt.Sprintf("%s is still being deleted; see holt why %[1]s -n %s", apply.Name(u), r.target()), nil
			}
		}
		return "", err
	})
}
