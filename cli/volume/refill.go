package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/selectednode"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
)

// claimToFill returns the claim of an import. If an earlier import was killed while it was replacing the claim, claimToFill
// completes that step.
func (c Cluster) claimToFill(ctx context.Context, namespace, name string) (*corev1.PersistentVolumeClaim, error) {
	claim, err := c.claim(ctx, namespace, name)
	if apierrors.IsNotFound(err) {
		next, readErr := c.nextClaim(ctx, namespace, name)
		if next == nil || next.Spec.VolumeName != "" { // a claim with a volume was saved by an adoption
			return nil, errors.Join(err, readErr)
		}
		c.notef("Creating PVC %s/%s again, because an interrupted import has deleted it.", namespace, name)
		claim = next
		err = c.API.Create(ctx, claims, claim)
	}
	if err != nil || claim.Annotations[transfer.IncompleteAnnotation] == "" {
		return claim, err
	}
	return claim, c.forgetNextClaim(ctx, namespace, name)
}

// replaceIfLost gives an import a new volume to fill if the claim's data is gone. A missing volume is never created again under
// its old name, where it could be taken for the old data. Instead, the claim is created again, marked as incomplete so that no
// pod starts on it.
//
// It returns the claim as it is afterwards, and sets o.Node to the lost volume's node unless the user has chosen one.
func (c Cluster) replaceIfLost(ctx context.Context, claim *corev1.PersistentVolumeClaim, o *Import) (*corev1.PersistentVolumeClaim, error) {
	if claim.Spec.VolumeName == "" || claim.Status.Phase == corev1.ClaimPending {
		return claim, nil
	}
	v, lookUpErr := c.lookUp(ctx, claim.Spec.VolumeName)
	disks, surveyErr := c.survey(ctx)
	if apierrors.IsForbidden(lookUpErr) || apierrors.IsForbidden(surveyErr) {
		return claim, nil // an ordinary import needs fewer permissions
	}
	if err := errors.Join(lookUpErr, surveyErr); err != nil {
		return nil, err
	}
	records := v.records()
	if records.Exists() && !disks.Lost(records) {
		return claim, nil
	}
	if disks.MayUseOldCopy(records) { // replacing the claim would delete that copy
		return nil, fmt.Errorf("PVC %s has two copies, so choose one before you import into it: %s", claim.Name, explain(disks.Health(records)))
	}
	if records.Exists() && disks.Health(records).ResolvesItself {
		return nil, fmt.Errorf("PVC %s is unusable, because %s", claim.Name, explain(disks.Health(records)))
	}
	if err := c.checkProvisioner(ctx, claim); err != nil {
		return nil, err
	}
	unused := disks.Unused(records)
	if len(unused) > 0 && !o.Overwrite {
		return nil, fmt.Errorf("the files of PVC %s are missing, but there is data for it on %s; to use that data, run: %s\n"+
			"To import the archive instead, pass --overwrite, which leaves that data where it is",
			claim.Name, nodesOf(unused), volumedata.AdoptCommand(records, unused))
	}
	if records.Exists() && disks.hasDamagedImage(v) && !o.Overwrite {
		return nil, fmt.Errorf("PVC %s is unusable, because %s\nTo delete what is left of its disk image and import the archive, pass --overwrite",
			claim.Name, disks.Health(records).Reason)
	}
	if records.Exists() && disks.Ready(v.node()) && !o.followsPod {
		o.Node = cmp.Or(o.Node, v.node())
	}
	o.Node = cmp.Or(o.Node, o.fallbackNode)
	if o.Node == "" && !o.followsPod {
		return nil, fmt.Errorf("the data of PVC %s is gone, and its node is not available; choose the node for a new volume with --node", claim.Name)
	}
	if o.Node != "" {
		if _, err := c.readyNode(ctx, o.Node); err != nil {
			return nil, err
		}
	}
	if err := c.checkReplaceable(ctx, claim); err != nil {
		return nil, err
	}
	if err := c.checkNoStatefulSet(ctx, claim); err != nil && !c.statefulSetsKeepMarks(ctx, claim.Namespace) {
		return nil, err
	}
	rights := append(rightsToFill(claim, o.Node), rightOnClaim("delete", claim), rightOnClaim("create", claim))
	if err := c.checkRights(ctx, rights); err != nil {
		return nil, err
	}

	c.notef("The files of volume %s are missing, so the PVC needs a new volume.", v.name)
	if len(unused) > 0 {
		c.notef("There is other data for the PVC on %s, which may be newer. It stays there; see holt volume list.", nodesOf(unused))
	}
	next := successor(claim)
	maps.Copy(next.Annotations, o.annotations)
	next.Annotations[transfer.IncompleteAnnotation] = "true"
	if o.Node != "" {
		next.Annotations[selectednode.Annotation] = o.Node // or a waiting pod would have the scheduler choose one
	}
	if err := c.replaceClaim(ctx, claim, next); err != nil {
		return nil, err
	}
	return c.claimToFill(ctx, claim.Namespace, claim.Name)
}

// checkProvisioner fails unless Holt would create a volume for a new claim of the same class.
func (c Cluster) checkProvisioner(ctx context.Context, claim *corev1.PersistentVolumeClaim) error {
	name, provisioner, err := c.classOf(ctx, claim)
	if err == nil && !isBuiltIn(provisioner) {
		return fmt.Errorf("the volume of PVC %s is gone, and Holt creates no volumes for its storage class %q; import into a new PVC instead",
			claim.Name, name)
	}
	return err
}

// classOf returns the name of a claim's storage class, and its provisioner. That is empty if the class does not exist.
func (c Cluster) classOf(ctx context.Context, claim *corev1.PersistentVolumeClaim) (name, provisioner string, err error) {
	name = cmp.Or(claim.Annotations[corev1.BetaStorageClassAnnotation], ptr.Deref(claim.Spec.StorageClassName, ""))
	class := cmp.Or(localvolume.ImplicitClass(name), &storagev1.StorageClass{})
	if name != "" {
		if err := c.API.Get(ctx, storageClasses, "", name, class); err != nil && !apierrors.IsNotFound(err) {
			return name, "", err
		}
	}
	return name, class.Provisioner, nil
}

func isBuiltIn(provisioner string) bool {
	return provisioner == localvolume.Provisioner || provisioner == copies.Driver
}

// checkNoStatefulSet fails if a pod of a StatefulSet is waiting for the claim. The StatefulSet would create the claim again
// before the import has marked it, and its pod would start on an empty volume.
func (c Cluster) checkNoStatefulSet(ctx context.Context, claim *corev1.PersistentVolumeClaim) error {
	all, err := list[corev1.Pod](ctx, c.API, pods, claim.Namespace, "")
	for _, pod := range all {
		owner := metav1.GetControllerOf(&pod)
		if owner != nil && owner.Kind == "StatefulSet" && slices.Contains(podrules.VolumeClaims(&pod), claim.Name) {
			return fmt.Errorf("pod %s is waiting for PVC %s, and would start on an empty volume; stop the pod first, %s",
				pod.Name, claim.Name, c.howToStop(ctx, &pod))
		}
	}
	return err
}

// statefulSetsKeepMarks reports whether a StatefulSet would create a claim with the annotations that saveNextClaim has saved.
func (c Cluster) statefulSetsKeepMarks(ctx context.Context, namespace string) bool {
	var data holtapi.ClaimData
	query := url.Values{holtapi.ParamNamespace: {namespace}}
	err := c.API.Do(ctx, client.Request{Method: http.MethodGet, Path: holtapi.PathClaimData, Query: query.Encode()}, &data)
	if err != nil || !data.RecoveryPoints { // the servers have learned both together
		return false
	}
	return c.checkRights(ctx, []right{{Verb: "patch", Resource: namespaces.Resource, Namespace: namespace, Name: namespace}}) == nil
}

// hasDamagedImage reports whether a lost volume still has a file on some node, for example one that is too short.
func (s survey) hasDamagedImage(v stored) bool {
	return slices.ContainsFunc(v.records().Spec().Copies, func(c copies.Copy) bool {
		return c.Failed && s.Exists(c.Node) && !s.Missing(c.Node, v.name)
	})
}
