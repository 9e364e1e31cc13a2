package csi

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/agent/grpc"
)

// noNodeExpansion on a claim says that the resizer has done all that is needed.
const noNodeExpansion = "volume.kubernetes.io/node-expansion-not-required"

// expand does the node's part of a claim's expansion, if the resizer has left one.
// A read-only volume cannot be expanded, which results in a Warning Event but no error.
func (n *Node) expand(ctx context.Context, v *Volume) error {
	if v.Persistent == nil || v.Persistent.Spec.ClaimRef == nil {
		return nil
	}
	ref := v.Persistent.Spec.ClaimRef
	claim := &corev1.PersistentVolumeClaim{}
	if err := n.cfg.API.Get(ctx, claimsGVR, ref.Namespace, ref.Name, claim); err != nil {
		return err
	}
	size, pending, err := n.pendingSize(ctx, claim)
	if err != nil {
		v.size = *claim.Status.Capacity.Storage()
		return err
	}
	// The claim of a shared volume looks finished once the first node has expanded it, but each node must expand its own
	// mount.
	shared := slices.Contains(claim.Spec.AccessModes, corev1.ReadWriteMany)
	larger := !v.size.IsZero() && size.Cmp(v.size) > 0
	grownElsewhere := shared && larger && !metav1.HasAnnotation(claim.ObjectMeta, noNodeExpansion)
	needsExpansion := pending || grownElsewhere
	if !needsExpansion {
		v.size = *claim.Status.Capacity.Storage()
		return nil
	}
	if v.readOnly() {
		n.report(v, claim, corev1.EventTypeWarning, "FileSystemResizeFailed", "failed for volume %q: requested read-only file system", v.Name())
		return nil
	}
	p, err := n.prepare(ctx, v)
	if err != nil {
		return err
	}
	if !pending && !p.can[canExpand] {
		return nil
	}
	if pending && resizeState(claim) != corev1.PersistentVolumeClaimNodeResizeInProgress {
		setResizeState(claim, corev1.PersistentVolumeClaimNodeResizeInProgress)
		if err := n.cfg.API.Update(ctx, claimsGVR, claim, "status"); err != nil {
			return err
		}
	}
	if err := n.callExpand(ctx, p, size); err != nil {
		if ctx.Err() == nil {
			n.report(v, claim, corev1.EventTypeWarning, "VolumeResizeFailed", "failed for volume %q: %v", v.Name(), err)
		}
		// Only a final error is recorded in the claim. After any other, the driver may still be working on it.
		if pending && isFinalError(err) {
			markFailed(claim, size, err)
			err = errors.Join(err, n.cfg.API.Update(ctx, claimsGVR, claim, "status"))
		}
		return err
	}
	n.report(v, claim, corev1.EventTypeNormal, "FileSystemResizeSuccessful", "succeeded for volume %q %s", v.Name(), n.cfg.Name)
	v.size = size
	if !pending {
		return nil
	}
	markDone(claim, size)
	return n.cfg.API.Update(ctx, claimsGVR, claim, "status")
}

// pendingSize returns the size that the claim waits for a node to reach. If the claim does not wait, it returns its
// capacity.
func (n *Node) pendingSize(ctx context.Context, claim *corev1.PersistentVolumeClaim) (size resource.Quantity, pending bool, err error) {
	state := resizeState(claim)
	allocated := claim.Status.AllocatedResources.Storage()
	waits := state == corev1.PersistentVolumeClaimNodeResizePending || state == corev1.PersistentVolumeClaimNodeResizeInProgress
	if state == "" {
		waits = slices.ContainsFunc(claim.Status.Conditions, isType(corev1.PersistentVolumeClaimFileSystemResizePending))
	}
	switch {
	case !waits:
		return *claim.Status.Capacity.Storage(), false, nil
	case state != "" && !allocated.IsZero():
		return *allocated, true, nil
	}
	var pv corev1.PersistentVolume // older resizers store the new size only in the PersistentVolume
	err = n.cfg.API.Get(ctx, volumesGVR, "", claim.Spec.VolumeName, &pv)
	return *pv.Spec.Capacity.Storage(), true, err
}

func (n *Node) callExpand(ctx context.Context, p *publication, size resource.Quantity) error {
	if !p.can[canExpand] {
		return fmt.Errorf("the CSI driver %s requested a volume expansion on the node, but does not have the EXPAND_VOLUME capability", p.driver.name)
	}
	secrets, err := n.secrets(ctx, p.source.NodeExpandSecretRef)
	if err != nil {
		return err
	}
	return p.shared.turn.with(ctx, func() error {
		return p.driver.call(ctx, "NodeExpandVolume", expandRequest{
			VolumeID: p.record.Handle, Path: n.cfg.Paths.ForPods(p.record.Target), StagingPath: n.cfg.Paths.ForPods(p.record.Staging),
			Range: capacityRange{size.Value()}, Capability: p.capability(), Secrets: secrets}, new(grpc.Empty))
	})
}

func resizeState(claim *corev1.PersistentVolumeClaim) corev1.ClaimResourceStatus {
	return claim.Status.AllocatedResourceStatuses[corev1.ResourceStorage]
}

func setResizeState(claim *corev1.PersistentVolumeClaim, state corev1.ClaimResourceStatus) {
	if claim.Status.AllocatedResourceStatuses == nil {
		claim.Status.AllocatedResourceStatuses = map[corev1.ResourceName]corev1.ClaimResourceStatus{}
	}
	claim.Status.AllocatedResourceStatuses[corev1.ResourceStorage] = state
}

func isType(types ...corev1.PersistentVolumeClaimConditionType) func(corev1.PersistentVolumeClaimCondition) bool {
	return func(c corev1.PersistentVolumeClaimCondition) bool { return slices.Contains(types, c.Type) }
}

// markFailed records a final error. The resizer rolls back an infeasible expansion, so that the user can request another
// size.
func markFailed(claim *corev1.PersistentVolumeClaim, size resource.Quantity, err error) {
	code := grpc.StatusOf(err).Code
	changed := !claim.Spec.Resources.Requests.Storage().Equal(size)
	if changed || code == grpc.InvalidArgument || code == grpc.OutOfRange || code == grpc.NotFound {
		setResizeState(claim, corev1.PersistentVolumeClaimNodeResizeInfeasible)
	}
	conditions := &claim.Status.Conditions
	i := slices.IndexFunc(*conditions, isType(corev1.PersistentVolumeClaimNodeResizeError))
	if i < 0 {
		i = len(*conditions)
		*conditions = append(*conditions, corev1.PersistentVolumeClaimCondition{
			Type: corev1.PersistentVolumeClaimNodeResizeError, Status: corev1.ConditionTrue, LastTransitionTime: metav1.Now()})
	}
	(*conditions)[i].Message = "failed to expand pvc with " + err.Error()
}

func markDone(claim *corev1.PersistentVolumeClaim, size resource.Quantity) {
	s := &claim.Status
	if s.Capacity == nil {
		s.Capacity = corev1.ResourceList{}
	}
	s.Capacity[corev1.ResourceStorage] = size
	delete(s.AllocatedResourceStatuses, corev1.ResourceStorage)
	s.Conditions = slices.DeleteFunc(s.Conditions, isType(corev1.PersistentVolumeClaimResizing, corev1.PersistentVolumeClaimFileSystemResizePending,
		corev1.PersistentVolumeClaimControllerResizeError, corev1.PersistentVolumeClaimNodeResizeError))
}

// report emits the kubelet's Event about an expansion, for both the pod and the claim.
func (n *Node) report(v *Volume, claim *corev1.PersistentVolumeClaim, kind, reason, format string, args ...any) {
	for name, o := range map[string]*metav1.ObjectMeta{"Pod": &v.Pod.ObjectMeta, "PersistentVolumeClaim": &claim.ObjectMeta} {
		n.cfg.Event(corev1.ObjectReference{APIVersion: "v1", Kind: name, Namespace: o.Namespace, Name: o.Name, UID: o.UID},
			kind, reason, "MountVolume.NodeExpandVolume "+fmt.Sprintf(format, args...))
	}
}
