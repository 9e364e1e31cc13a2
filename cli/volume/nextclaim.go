package volume

import (
	"context"
	"encoding/json"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
)

// A command can be killed after it has deleted a claim, and before it has created it again. So it first saves the next claim
// in an annotation of the namespace, where a repeated command finds it. The old volume cannot hold it, because that may be
// deleted along with the claim.

// saveNextClaim saves the claim without its owners. If they were deleted before the command is repeated, the garbage collector
// would delete the new claim and its volume.
func (c Cluster) saveNextClaim(ctx context.Context, next *corev1.PersistentVolumeClaim) error {
	saved := next.DeepCopy()
	saved.OwnerReferences = nil
	text, err := json.Marshal(saved)
	if err != nil {
		return err
	}
	err = c.annotateNamespace(ctx, next.Namespace, volumedata.NextClaimAnnotation(next.Name), string(text))
	if apierrors.IsForbidden(err) {
		c.notef("If this command is killed, you will have to create PVC %s from its manifest, because it cannot be saved: %v", next.Name, err)
		return nil
	}
	if err != nil {
		return fmt.Errorf("save PVC %s in its namespace: %w", next.Name, err)
	}
	return nil
}

// nextClaim returns the claim that an interrupted command has saved, or nil.
func (c Cluster) nextClaim(ctx context.Context, namespace, name string) (*corev1.PersistentVolumeClaim, error) {
	var holder corev1.Namespace
	err := c.API.Get(ctx, namespaces, "", namespace, &holder)
	if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) { // an ordinary import needs no access to namespaces
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	key := volumedata.NextClaimAnnotation(name)
	text := holder.Annotations[key]
	if text == "" {
		return nil, nil
	}
	next := &corev1.PersistentVolumeClaim{}
	if err := json.Unmarshal([]byte(text), next); err != nil {
		return nil, fmt.Errorf("read the saved PVC %s: %w; to do without it, run: kubectl annotate namespace %s %s-", name, err, namespace, key)
	}
	next.Namespace = namespace
	next.Name = name
	return next, nil
}

// forgetNextClaim removes the saved claim, if there is one.
func (c Cluster) forgetNextClaim(ctx context.Context, namespace, name string) error {
	next, err := c.nextClaim(ctx, namespace, name)
	if next == nil {
		return err
	}
	err = c.annotateNamespace(ctx, namespace, volumedata.NextClaimAnnotation(name), nil)
	if err != nil && !apierrors.IsForbidden(err) {
		return fmt.Errorf("remove the saved PVC %s from its namespace: %w", name, err)
	}
	return nil
}

// annotateNamespace sets an annotation, or removes it if value is nil.
func (c Cluster) annotateNamespace(ctx context.Context, namespace, key string, value any) error {
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"annotations": map[string]any{key: value}}})
	if err != nil {
		return err
	}
	return await(ctx, stepTimeout, func(ctx context.Context) error {
		return c.API.Patch(ctx, namespaces, "", namespace, "", types.MergePatchType, patch, &corev1.Namespace{})
	})
}
