package volume

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/transfer"
	"github.com/holt-project/holt/internal/contract/volumedata"
	"github.com/holt-project/holt/internal/podrules"
)

// Kubernetes never lets a bound claim change its volume. To give a claim other data, this file deletes the claim and creates
// it again under the same name.

// successor returns an unbound claim with the name, the metadata and the requests of a bound one.
func successor(old *corev1.PersistentVolumeClaim) *corev1.PersistentVolumeClaim {
	next := &corev1.PersistentVolumeClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: old.Namespace, Name: old.Name, Labels: old.Labels, OwnerReferences: old.OwnerReferences,
			Annotations: map[string]string{}},
		Spec: corev1.PersistentVolumeClaimSpec{AccessModes: old.Spec.AccessModes, Resources: old.Spec.Resources,
			StorageClassName: old.Spec.StorageClassName, VolumeMode: old.Spec.VolumeMode},
	}
	maps.Copy(next.Annotations, old.Annotations)
	maps.DeleteFunc(next.Annotations, func(key, _ string) bool { return describesBinding(key) })
	return next
}

// describesBinding reports whether a claim's annotation is about its present volume.
func describesBinding(key string) bool {
	return strings.HasPrefix(key, "pv.kubernetes.io/") || strings.HasPrefix(key, "volume.kubernetes.io/") ||
		key == transfer.IncompleteAnnotation || key == volumedata.DataOnNodeAnnotation
}

// podsOf returns the pods that refer to a claim and have a node, including those that have finished.
func (c Cluster) podsOf(ctx context.Context, namespace, claim string) ([]corev1.Pod, error) {
	all, err := list[corev1.Pod](ctx, c.API, pods, namespace, "")
	return slices.DeleteFunc(all, func(pod corev1.Pod) bool {
		return pod.Spec.NodeName == "" || !slices.Contains(podrules.VolumeClaims(&pod), claim)
	}), err
}

// checkReplaceable fails if something would keep the claim from being deleted right away.
func (c Cluster) checkReplaceable(ctx context.Context, claim *corev1.PersistentVolumeClaim) error {
	const inUseFinalizer = "kubernetes.io/pvc-protection"
	for _, finalizer := range claim.Finalizers {
		if finalizer != inUseFinalizer {
			return fmt.Errorf("PVC %s has to be created again, but it has the finalizer %s; wait until that is gone, or remove it", claim.Name, finalizer)
		}
	}
	if err := c.checkUnused(ctx, claim.Namespace, claim.Name); err != nil {
		return err
	}
	finished, err := c.podsOf(ctx, claim.Namespace, claim.Name)
	if len(finished) > 0 {
		return fmt.Errorf("PVC %s has to be created again, but the finished pod %s still refers to it; run: kubectl delete pod -n %s %[2]s",
			claim.Name, finished[0].Name, claim.Namespace)
	}
	return err
}

// replaceClaim deletes a claim and creates next in its place. It finishes even if ctx is canceled, because the namespace
// would otherwise be left without the claim.
func (c Cluster) replaceClaim(ctx context.Context, old, next *corev1.PersistentVolumeClaim) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx)
	c.notef("Creating PVC %s/%s again, because a PVC cannot change its volume.", old.Namespace, old.Name)
	options := metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &old.UID}}
	if err := c.API.Delete(ctx, claims, old.Namespace, old.Name, options); err != nil && !apierrors.IsNotFound(err) {
		return err
	}
	err := await(ctx, stepTimeout, func(ctx context.Context) error {
		createErr := c.API.Create(ctx, claims, next.DeepCopy())
		if !apierrors.IsAlreadyExists(createErr) {
			return createErr
		}
		present, err := c.findClaim(ctx, old.Namespace, old.Name)
		if err != nil {
			return err
		}
		if present == nil || present.UID == old.UID {
			return fmt.Errorf("its deletion has not finished; see holt why -n %s pvc/%s", old.Namespace, old.Name)
		}
		return nil // an earlier attempt or a StatefulSet has created it
	})
	if err != nil {
		return fmt.Errorf("PVC %s was deleted, but could not be created again: %w\nCreate it from its manifest, and repeat this command", old.Name, err)
	}
	return nil
}

// findClaim returns nil if the claim does not exist.
func (c Cluster) findClaim(ctx context.Context, namespace, name string) (*corev1.PersistentVolumeClaim, error) {
	claim, err := c.claim(ctx, namespace, name)
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	return claim, err
}

// changeVolume updates a PersistentVolume. It retries after a conflict or a lost response, so edit may see its own earlier
// change.
func (c Cluster) changeVolume(ctx context.Context, name string, edit func(*corev1.PersistentVolume)) error {
	return await(ctx, stepTimeout, func(ctx context.Context) error {
		pv := &corev1.PersistentVolume{}
		if err := c.API.Get(ctx, volumes, "", name, pv); err != nil {
			return err
		}
		edit(pv)
		return c.API.Update(ctx, volumes, pv, "")
	})
}
