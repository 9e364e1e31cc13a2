package namespace

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/cli/volume"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/holtapi"
)

// emptySuffix follows the ID in the runAnnotation of a claim that the restore has created without its data.
const emptySuffix = "-empty"

// liveClaim returns nil if the target does not have the claim.
func (r *restorer) liveClaim(ctx context.Context, c *claimStep) (object, error) {
	u := c.saved.DeepCopy()
	u.SetNamespace(r.target())
	return r.applier.Get(ctx, u)
}

// fillClaims returns once each claim has its data.
func (r *restorer) fillClaims(ctx context.Context) error {
	if err := r.refreshGrants(ctx); err != nil {
		return err
	}
	if len(r.plan.claims) > 0 {
		r.Note("Restoring the volumes.")
	}
	return together(r.plan.claims, func(c *claimStep) error {
		if err := r.fillClaim(ctx, c); err != nil {
			return fmt.Errorf("PVC %s: %w", c.desired.Name, err)
		}
		return nil
	})
}

// refreshGrants gets the grants for a copy, which the servers can only make once its namespace exists.
func (r *restorer) refreshGrants(ctx context.Context) error {
	if !r.isCopy() {
		return nil
	}
	points, err := r.listPoints(ctx, r.Into)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(points, func(p holtapi.RecoveryPoint) bool { return p.ID == r.source.point.ID })
	if at < 0 {
		return fmt.Errorf("the recovery point %s has expired; choose another one with --point, and pass --into-existing", r.source.point.ID)
	}
	granted := &source{point: &points[at]}
	for _, c := range r.plan.claims {
		if backup, _ := granted.backupOf(c.desired.Name); backup != nil {
			c.backup = backup
		}
	}
	return nil
}

func (r *restorer) fillClaim(ctx context.Context, c *claimStep) error {
	live, err := r.liveClaim(ctx, c)
	if err != nil {
		return err
	}
	desired := c.desired.DeepCopy()
	desired.Annotations[runAnnotation] = r.journal.ID
	switch c.origin {
	case fromBackup:
		return r.fillFromBackup(ctx, c, desired, live)
	case fromPresent:
		return nil
	case fromNothing:
		desired.Annotations[runAnnotation] += emptySuffix
	}
	if live == nil {
		request := client.Request{Method: http.MethodPost, Path: client.Path(claims, r.target(), "", ""), Query: managerQuery, Body: desired}
		if err := r.applier.Do(ctx, request, nil); err != nil {
			return err
		}
	}
	switch {
	case c.origin != fromVolume:
		return nil
	case volume.IsBuiltIn(c.pv):
		return r.volumes.Adopt(ctx, volume.Adoption{Volume: c.pv.Name, Namespace: r.target(), Claim: desired.Name, Replace: live != nil})
	}
	return r.rebind(ctx, c)
}

func (r *restorer) fillFromBackup(ctx context.Context, c *claimStep, desired *corev1.PersistentVolumeClaim, live object) (err error) {
	isDoomed := live != nil && (live.GetDeletionTimestamp() != nil || c.isReplaced && live.GetAnnotations()[runAnnotation] != r.journal.ID)
	if isDoomed {
		if err := r.deleteClaim(ctx, live); err != nil {
			return err
		}
	}
	if live == nil || isDoomed {
		retain := c.pv != nil && c.pv.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimRetain
		if err := r.volumes.CreateFromBackup(ctx, desired, *c.backup, retain); err != nil {
			return err
		}
	}
	claim := &corev1.PersistentVolumeClaim{}
	if err := r.API.Get(ctx, claims, r.target(), desired.Name, claim); err != nil {
		return err
	}
	// This restore has set both annotations together, and the leader removes the mark when the data is complete.
	isDone := claim.Annotations[runAnnotation] == r.journal.ID && claim.Annotations[transfer.IncompleteAnnotation] == ""
	if from := volumebackup.LastRestore(claim); isDone && from.Backup == c.backup.ID && from.Volume == c.backup.Volume {
		return nil
	}
	return r.volumes.Fill(ctx, claim, *c.backup)
}

func (r *restorer) deleteClaim(ctx context.Context, live object) error {
	if err := r.delete(ctx, live); err != nil {
		return err
	}
	return r.awaitGone(ctx, []object{live})
}

// rebind gives a retained volume that Holt does not store to the new claim.
func (r *restorer) rebind(ctx context.Context, c *claimStep) error {
	var claim corev1.PersistentVolumeClaim
	if err := r.API.Get(ctx, claims, r.target(), c.desired.Name, &claim); err != nil {
		return err
	}
	patch := []map[string]any{
		{"op": "test", "path": "/metadata/uid", "value": c.pv.UID},
		{"op": "test", "path": "/spec/claimRef/namespace", "value": claim.Namespace},
		{"op": "test", "path": "/spec/claimRef/name", "value": claim.Name},
		{"op": "add", "path": "/spec/claimRef/uid", "value": claim.UID},
	}
	request := client.Request{Method: http.MethodPatch, Path: client.Path(volumes, "", c.pv.Name, ""), Query: managerQuery,
		ContentType: string(types.JSONPatchType), Body: patch, Idempotent: true}
	if err := r.applier.Do(ctx, request, nil); err != nil {
		return fmt.Errorf("bind it to volume %s: %w", c.pv.Name, err)
	}
	return nil
}

// finishClaims gives each claim its saved labels and annotations. Its size stays, because a claim cannot shrink.
func (r *restorer) finishClaims(ctx context.Context) error {
	return together(r.plan.claims, func(c *claimStep) (err error) {
		live, err := r.liveClaim(ctx, c)
		if err != nil {
			return err
		}
		if live == nil {
			return fmt.Errorf("PVC %s was deleted during the restore; restore it with holt volume restore %[1]s -n %s", c.desired.Name, r.target())
		}
		annotations := replacement(live.GetAnnotations(), c.desired.Annotations)
		maps.DeleteFunc(annotations, func(name string, _ any) bool { return volume.IsBindingAnnotation(name) })
		if c.origin == fromNothing { // a repeated command must still know that the claim is empty
			delete(annotations, runAnnotation)
		}
		c.stored = live
		return r.patchMetadata(ctx, live, map[string]any{"labels": replacement(live.GetLabels(), c.desired.Labels), "annotations": annotations})
	})
}

// replacement returns the merge patch that turns one map into another.
func replacement(present, desired map[string]string) map[string]any {
	patch := map[string]any{}
	for name := range present {
		patch[name] = nil
	}
	for name, value := range desired {
		patch[name] = value
	}
	return patch
}

// claimSuccessors maps the UID of each saved claim to that of the claim which has its data, or to "" if only older data is left.
func (r *restorer) claimSuccessors() map[types.UID]types.UID {
	successors := map[types.UID]types.UID{}
	for _, c := range r.plan.claims {
		successors[c.saved.GetUID()] = c.stored.GetUID()
		if c.isOlder {
			successors[c.saved.GetUID()] = ""
		}
	}
	return successors
}

func ignoreNotFound(err error) error {
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}
