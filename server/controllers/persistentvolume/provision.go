package persistentvolume

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/copies"
	"github.com/holt-project/holt/internal/contract/localvolume"
	"github.com/holt-project/holt/internal/contract/problem"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// nodePause is how long a node that does not say where its volumes are is given to do so.
const nodePause = 10 * time.Second

// provisioner creates and resizes the volumes of claims.
type provisioner struct {
	plan   *controllers.Plan
	view   fsm.View
	now    time.Time
	events recorder
}

// provision creates a folder or a disk image for the claim, or asks the class's external provisioner. It reports whether it
// annotated the claim for that provisioner.
func (p provisioner) provision(c *corev1.PersistentVolumeClaim, className string) (annotated bool) {
	class := volumeutil.Class(p.view, className)
	switch {
	case c.DeletionTimestamp != nil:
	case class == nil:
		p.refuse(c, fmt.Sprintf("storageclass.storage.k8s.io %q not found", className))
	case class.Provisioner == localvolume.Provisioner:
		p.provisionFolder(c, class)
	case class.Provisioner == copies.Driver:
		p.provisionImage(c, class)
	case strings.HasPrefix(class.Provisioner, "kubernetes.io/"):
		p.refuse(c, "no volume plugin matched name: "+class.Provisioner)
	case p.askProvisioner(c, class.Provisioner):
		return true
	default:
		p.events.tellClaim(c, corev1.EventTypeNormal, "ExternalProvisioning", fmt.Sprintf("Waiting for a volume to be created either by the external "+
			"provisioner '%s' or manually by the system administrator. If volume creation is delayed, please verify that the provisioner "+
			"is running and correctly registered.", class.Provisioner))
	}
	return false
}

func (p provisioner) refuse(c *corev1.PersistentVolumeClaim, why string) {
	p.events.tellClaim(c, corev1.EventTypeWarning, "ProvisioningFailed", why)
}

// askProvisioner names on the claim who is to make its volume, and reports whether that was left to do.
func (p provisioner) askProvisioner(c *corev1.PersistentVolumeClaim, driver string) bool {
	if c.Annotations[volumeutil.StorageProvisioner] == driver {
		return false
	}
	next := c.DeepCopy()
	volumeutil.Annotate(next, volumeutil.BetaStorageProvisioner, driver)
	volumeutil.Annotate(next, volumeutil.StorageProvisioner, driver)
	p.plan.Update(volumeutil.Claims, next)
	return true
}

// provisionFolder makes the volume whose folder the selected node will make.
func (p provisioner) provisionFolder(c *corev1.PersistentVolumeClaim, class *storagev1.StorageClass) {
	if err := unservable(c, class); err != nil {
		p.reportFailure(c, err)
		return
	}
	selected := c.Annotations[volumeutil.SelectedNode]
	o, exists := p.view.Get(fsm.Key{Resource: "nodes", Name: selected})
	if !exists {
		p.reselect(c, "is gone")
		return
	}
	node, ok := o.Value.(*corev1.Node)
	if !ok || node.Annotations[localvolume.PathAnnotation] == "" {
		p.refuse(c, fmt.Sprintf("node %q does not say where its local volumes are: it has no annotation %s", selected, localvolume.PathAnnotation))
		p.plan.At(p.now.Add(nodePause))
		return
	}
	p.create(c, folderFor(c, class, node))
}

func (p provisioner) create(c *corev1.PersistentVolumeClaim, pv *corev1.PersistentVolume) {
	if volumeutil.Volume(p.view, pv.Name) != nil {
		p.refuse(c, fmt.Sprintf("volume %q exists already and does not match the claim", pv.Name))
		return
	}
	p.plan.Create(volumeutil.Volumes, pv)
	p.plan.Report(volumeutil.Claims, c, corev1.EventTypeNormal, "ProvisioningSucceeded",
		fmt.Sprintf("Successfully provisioned volume %s using %s", pv.Name, pv.Annotations[localvolume.ProvisionedBy]))
}

// reselect lets the scheduler choose again. The reason follows the words "node NAME".
func (p provisioner) reselect(c *corev1.PersistentVolumeClaim, why string) {
	next := c.DeepCopy()
	delete(next.Annotations, volumeutil.SelectedNode)
	p.plan.Update(volumeutil.Claims, next)
	p.plan.Report(volumeutil.Claims, c, corev1.EventTypeWarning, "ProvisioningFailed",
		fmt.Sprintf("node %q %s; another one is selected", c.Annotations[volumeutil.SelectedNode], why))
}

// unservable says what the claim or its class asks for that a directory cannot provide, or returns nil.
func unservable(c *corev1.PersistentVolumeClaim, class *storagev1.StorageClass) error {
	switch {
	case c.Annotations[volumeutil.SelectedNode] == "":
		return fmt.Errorf("class %q binds at once, before a node is known to make the folder on: make one with volumeBindingMode WaitForFirstConsumer", class.Name)
	case !volumeutil.SingleWriter(c):
		return problem.Errorf(problem.AccessModeUnsupported,
			"a local volume is a directory on one node and cannot be shared, so it supports only ReadWriteOnce and ReadWriteOncePod")
	case c.Spec.VolumeMode != nil && *c.Spec.VolumeMode == corev1.PersistentVolumeBlock:
		return errors.New("a folder is no block device: volumeMode Block is not possible")
	case c.Spec.Selector != nil:
		return errors.New("claim Selector is not supported")
	case c.Spec.DataSource != nil || c.Spec.DataSourceRef != nil:
		return errors.New("a folder begins empty: a data source is not supported")
	case len(class.Parameters) > 0:
		return fmt.Errorf("class %q has parameters, and provisioner %s knows none", class.Name, localvolume.Provisioner)
	case len(class.MountOptions) > 0:
		//lint:ignore ST1005 Kubernetes defines this message.
		return fmt.Errorf("Mount options are not supported by the provisioner but StorageClass %q has mount options %v", class.Name, class.MountOptions)
	}
	return nil
}

// folderFor is the volume for the claim on the node.
func folderFor(c *corev1.PersistentVolumeClaim, class *storagev1.StorageClass, node *corev1.Node) *corev1.PersistentVolume {
	pv := volumeFor(c, class, localvolume.Finalizer)
	pv.Annotations[localvolume.NodeAnnotation] = node.Name
	pv.Spec.Local = &corev1.LocalVolumeSource{Path: path.Join(node.Annotations[localvolume.PathAnnotation], pv.Name)}
	pv.Spec.NodeAffinity = localvolume.Affinity(node.Name)
	return pv
}

// volumeFor is the claim's volume without its source. Its name follows from the claim's UID, so it is never made twice.
func volumeFor(c *corev1.PersistentVolumeClaim, class *storagev1.StorageClass, finalizer string) *corev1.PersistentVolume {
	return &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: volumeutil.VolumeName(c), Finalizers: []string{finalizer},
			Annotations: map[string]string{localvolume.ProvisionedBy: class.Provisioner}},
		Spec: corev1.PersistentVolumeSpec{
			Capacity:                      corev1.ResourceList{corev1.ResourceStorage: requestOf(c)},
			AccessModes:                   slices.Clone(c.Spec.AccessModes),
			PersistentVolumeReclaimPolicy: ptr.Deref(class.ReclaimPolicy, corev1.PersistentVolumeReclaimDelete),
			StorageClassName:              class.Name,
			VolumeMode:                    new(ptr.Deref(c.Spec.VolumeMode, corev1.PersistentVolumeFilesystem)),
			VolumeAttributesClassName:     c.Spec.VolumeAttributesClassName,
			ClaimRef:                      volumeutil.Reference(c),
		},
	}
}

func requestOf(c *corev1.PersistentVolumeClaim) resource.Quantity {
	return *c.Spec.Resources.Requests.Storage()
}

// resize lets a claim that asks for more have it. A folder has no size of its own; other volumes grow by who made them.
// Admission has checked that the class allows it.
func (p provisioner) resize(pv *corev1.PersistentVolume, c *corev1.PersistentVolumeClaim) {
	if record := volumeutil.RecordOf(p.view, pv); record != nil {
		p.grow(pv, c, record)
		return
	}
	want := requestOf(c)
	if have := c.Status.Capacity[corev1.ResourceStorage]; want.Cmp(have) <= 0 || c.DeletionTimestamp != nil {
		return
	}
	switch {
	case pv.Spec.CSI != nil:
		p.events.tellClaim(c, corev1.EventTypeNormal, "ExternalExpanding", "waiting for an external controller to expand this PVC")
	case localvolume.NodeOf(pv) == "":
		p.events.tellClaim(c, corev1.EventTypeWarning, "ExternalExpanding", "waiting for an external controller to expand this PVC")
	case pv.Spec.Capacity.Storage().Cmp(want) < 0:
		next := pv.DeepCopy()
		next.Spec.Capacity[corev1.ResourceStorage] = want
		p.plan.Update(volumeutil.Volumes, next)
	default:
		next := c.DeepCopy()
		next.Status.Capacity = pv.Spec.Capacity.DeepCopy()
		p.finishResize(next, pv)
	}
}

// finishResize writes the status of a claim that has its new capacity.
func (p provisioner) finishResize(c *corev1.PersistentVolumeClaim, pv *corev1.PersistentVolume) {
	p.plan.UpdateStatus(volumeutil.Claims, c)
	p.plan.Report(volumeutil.Claims, c, corev1.EventTypeNormal, "VolumeResizeSuccessful",
		fmt.Sprintf("Resized volume %s to %s", pv.Name, c.Status.Capacity.Storage()))
}
