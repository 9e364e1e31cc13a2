package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/podrules"
)

// Kubernetes never lets a bound claim change its volume. To give a claim other data, this file deletes the claim and creates
// it again under the same name.

// quotaTimeout is how long a ResourceQuota may take to stop counting a deleted claim.
const quotaTimeout = 15 * time.Second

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
		key == "volume.beta.kubernetes.io/storage-provisioner" ||
		slices.Contains([]string{transfer.IncompleteAnnotation, volumedata.DataOnNodeAnnotation, volumebackup.StatusAnnotation,
			volumebackup.RestoreAnnotation, volumebackup.RestoredAnnotation, volumebackup.WaitForNodesAnnotation}, key)
}

// podsOf returns the pods that refer to a claim and have a node, including those that have finished.
func (c Cluster) podsOf(ctx context.Context, namespace, claim string) ([]corev1.Pod, error) {
	all, err := list[corev1.Pod](ctx, c.API, pods, namespace, "")
	return slices.DeleteFunc(all, func(pod corev1.Pod) bool {
		return pod.Spec.NodeName == "" || !slices.Contains(podrules.VolumeClaims(&pod), claim)
	}), err
}

// checkReplaceable fails if something would keep the claim from being deleted right away, or from being created again.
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
	if err != nil {
		return err
	}
	err = c.tryCreate(ctx, successor(claim))
	if apierrors.IsForbidden(err) && c.hasQuota(ctx, claim.Namespace) {
		return nil // the quota counts the claim twice in this trial
	}
	if err != nil {
		return fmt.Errorf("nothing was changed, because PVC %s could not be created again: %w", claim.Name, err)
	}
	return nil
}

// tryCreate asks the server whether it would accept the claim if its name were free.
func (c Cluster) tryCreate(ctx context.Context, claim *corev1.PersistentVolumeClaim) error {
	request := client.Request{Method: http.MethodPost, Path: client.Path(claims, claim.Namespace, "", ""), Query: "dryRun=All",
		Body: claim, Idempotent: true}
	if err := c.API.Do(ctx, request, nil); !apierrors.IsAlreadyExists(err) {
		return err
	}
	return nil
}

// hasQuota reports whether the namespace is known to have a ResourceQuota.
func (c Cluster) hasQuota(ctx context.Context, namespace string) bool {
	all, err := list[corev1.ResourceQuota](ctx, c.API, quotas, namespace, "")
	return err == nil && len(all) > 0
}

// replaceClaim deletes a claim and creates next in its place. It finishes even if ctx is canceled, because the namespace
// would otherwise be left without the claim. In case the process is killed, it saves next until the caller forgets it.
func (c Cluster) replaceClaim(ctx context.Context, old, next *corev1.PersistentVolumeClaim) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx)
	if err := c.saveNextClaim(ctx, next); err != nil {
		return err
	}
	c.notef("Creating PVC %s/%s again, because a PVC cannot change its volume.", old.Namespace, old.Name)
	options := metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &old.UID}}
	if err := c.API.Delete(ctx, claims, old.Namespace, old.Name, options); err != nil && !apierrors.IsNotFound(err) {
		return err
	}
	var gone time.Time
	err := await(ctx, stepTimeout, func(ctx context.Context) error {
		present, err := c.findClaim(ctx, old.Namespace, old.Name)
		switch {
		case err != nil:
			return err
		case present != nil && present.UID == old.UID:
			return fmt.Errorf("its deletion has not finished; see holt why -n %s pvc/%s", old.Namespace, old.Name)
		case present != nil:
			return nil // an earlier attempt or a StatefulSet has created it
		}
		gone = cmp.Or(gone, time.Now())
		err = c.API.Create(ctx, claims, next.DeepCopy())
		if apierrors.IsForbidden(err) && time.Since(gone) < quotaTimeout {
			return errors.New(err.Error()) // await would take Forbidden for permanent
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("PVC %s was deleted, but could not be created again: %w\nFix the cause, and repeat this command", old.Name, err)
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
// change. It fails immediately after an error from edit.
func (c Cluster) changeVolume(ctx context.Context, name string, edit func(*corev1.PersistentVolume) error) error {
	return await(ctx, stepTimeout, func(ctx context.Context) error {
		pv := &corev1.PersistentVolume{}
		if err := c.API.Get(ctx, volumes, "", name, pv); err != nil {
			return err
		}
		if err := edit(pv); err != nil {
			return finalError{err}
		}
		return c.API.Update(ctx, volumes, pv, "")
	})
}
