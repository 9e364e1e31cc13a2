package attacher

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"slices"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
)

// nodeIDAnnotation keeps the node's ID for a detach after the CSINode has lost the driver.
const nodeIDAnnotation = "csi.alpha.kubernetes.io/node-id"

// object is a part of a patch.
type object = map[string]any

func (a *attacher) reconcileAttachment(ctx context.Context, name string) error {
	va, err := a.storage.VolumeAttachments().Get(ctx, name, metav1.GetOptions{})
	switch {
	case err != nil:
		return ignoreNotFound(err)
	case va.DeletionTimestamp != nil && slices.Contains(va.Finalizers, a.finalizer):
		return a.report(ctx, va, "detachError", a.detach(ctx, va))
	case va.DeletionTimestamp != nil || va.Status.Attached:
		return nil
	case !a.can[csi.ControllerServiceCapability_RPC_PUBLISH_UNPUBLISH_VOLUME]:
		return a.setStatus(ctx, va, object{"attached": true})
	}
	return a.report(ctx, va, "attachError", a.attach(ctx, va))
}

func (a *attacher) attach(ctx context.Context, va *storagev1.VolumeAttachment) error {
	pv, secrets, err := a.volumeOf(ctx, va)
	if err != nil {
		return err
	}
	if pv.DeletionTimestamp != nil {
		return fmt.Errorf("PersistentVolume %q is marked for deletion", pv.Name)
	}
	capability, err := a.capability(&pv.Spec)
	if err != nil {
		return err
	}
	node, err := a.nodeID(ctx, va.Spec.NodeName)
	if err != nil {
		return err
	}
	if err := setMetadata(ctx, a.core.RESTClient(), volumes, pv.Name, object{"finalizers": []string{a.finalizer}}); err != nil {
		return err
	}
	metadata := object{"finalizers": []string{a.finalizer}, "annotations": object{nodeIDAnnotation: node}}
	if err := setMetadata(ctx, a.storage.RESTClient(), attachments, va.Name, metadata); err != nil {
		return err
	}
	call, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	response, err := a.controller.ControllerPublishVolume(call, &csi.ControllerPublishVolumeRequest{
		VolumeId: pv.Spec.CSI.VolumeHandle, NodeId: node, VolumeCapability: capability, VolumeContext: pv.Spec.CSI.VolumeAttributes,
		Readonly: pv.Spec.CSI.ReadOnly && a.can[csi.ControllerServiceCapability_RPC_PUBLISH_READONLY], Secrets: secrets,
	})
	if err != nil {
		return err
	}
	log.Printf("attached %s to %s", pv.Name, va.Spec.NodeName)
	return a.setStatus(ctx, va, object{"attached": true, "attachmentMetadata": response.GetPublishContext(), "attachError": nil})
}

func (a *attacher) detach(ctx context.Context, va *storagev1.VolumeAttachment) error {
	pv, secrets, err := a.volumeOf(ctx, va)
	if err != nil {
		return err
	}
	call, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	if _, err := a.controller.ControllerUnpublishVolume(call, &csi.ControllerUnpublishVolumeRequest{
		VolumeId: pv.Spec.CSI.VolumeHandle, NodeId: va.Annotations[nodeIDAnnotation], Secrets: secrets,
	}); err != nil {
		return err
	}
	log.Printf("detached %s from %s", pv.Name, va.Spec.NodeName)
	if len(va.Finalizers) > 1 { // the object outlives the attacher's finalizer
		if err := a.setStatus(ctx, va, object{"attached": false, "attachmentMetadata": nil, "detachError": nil}); err != nil {
			return err
		}
	}
	return a.removeFinalizer(ctx, a.storage.RESTClient(), attachments, va.Name)
}

// report writes a failure into the given field of the status, and returns the failure.
func (a *attacher) report(ctx context.Context, va *storagev1.VolumeAttachment, field string, failure error) error {
	if failure == nil {
		return nil
	}
	report := object{"time": metav1.Now(), "message": failure.Error(), "errorCode": nil}
	if s, ok := status.FromError(failure); ok {
		report["errorCode"] = int32(s.Code())
	}
	return errors.Join(failure, a.setStatus(ctx, va, object{field: report}))
}

// holds tells whether the attacher's finalizer delays the volume's deletion.
func (a *attacher) holds(pv *corev1.PersistentVolume) bool {
	return pv.DeletionTimestamp != nil && slices.Contains(pv.Finalizers, a.finalizer)
}

// releaseVolume removes the finalizer of a deleted PersistentVolume that has no VolumeAttachment.
func (a *attacher) releaseVolume(ctx context.Context, name string) error {
	pv, err := a.core.PersistentVolumes().Get(ctx, name, metav1.GetOptions{})
	if err != nil || !a.holds(pv) {
		return ignoreNotFound(err)
	}
	list, err := a.storage.VolumeAttachments().List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	for _, va := range list.Items {
		if source := va.Spec.Source.PersistentVolumeName; source != nil && *source == name {
			return nil
		}
	}
	return a.removeFinalizer(ctx, a.core.RESTClient(), volumes, name)
}

func (a *attacher) setStatus(ctx context.Context, va *storagev1.VolumeAttachment, fields object) error {
	return patch(ctx, a.storage.RESTClient().Patch(types.MergePatchType).Resource(attachments).Name(va.Name).SubResource("status"),
		object{"status": fields})
}

func (a *attacher) removeFinalizer(ctx context.Context, client rest.Interface, resource, name string) error {
	return ignoreNotFound(setMetadata(ctx, client, resource, name, object{"$deleteFromPrimitiveList/finalizers": []string{a.finalizer}}))
}

func setMetadata(ctx context.Context, client rest.Interface, resource, name string, fields object) error {
	return patch(ctx, client.Patch(types.StrategicMergePatchType).Resource(resource).Name(name), object{"metadata": fields})
}

func patch(ctx context.Context, request *rest.Request, body object) error {
	data, err := json.Marshal(body)
	if err != nil {
		return err
	}
	return request.Body(data).Do(ctx).Error()
}

func ignoreNotFound(err error) error {
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}
