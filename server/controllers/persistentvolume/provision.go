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
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/selectednode"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// retryInterval is how often a claim is planned again while it waits for something that no watch covers, such as free
// space.
const retryInterval = 10 * time.Second

// provisioner creates and resizes the volumes of claims.
type provisioner struct {
	plan   *controllers.Plan
	view   fsm.View
	now    time.Time
	events recorder
}

// provision creates a directory or a disk image for the claim, or asks the class's external provisioner. It reports whether it
// annotated the claim for that provisioner.
func (p provisioner) provision(c *corev1.PersistentVolumeClaim, className string) (annotated bool) {
	class := volumeutil.Class(p.view, className)
	switch {
	case c.DeletionTimestamp != nil:
	case class == nil:
		p.reportFailure(c, fmt.Errorf("storageclass.storage.k8s.io %q not found", className))
	case class.Provisioner == localvolume.Provisioner:
		p.provisionDirectory(c, class)
	case class.Provisioner == copies.Driver:
		p.provisionImage(c, class)
	case strings.HasPrefix(class.Provisioner, "kubernetes.io/"):
		p.reportFailure(c, fmt.Errorf("no volume plugin matched name: %s", class.Provisioner))
	case p.askProvisioner(c, class.Provisioner):
		return true
	default:
		p.events.recordOnClaim(c, corev1.EventTypeNormal, "ExternalProvisioning", fmt.Sprintf("Waiting for a volume to be created either by the external "+
			"provisioner '%s' or manually by the system administrator. If volume creation is delayed, please verify that the provisioner "+
			"is running and correctly registered.", class.Provisioner))
	}
	return false
}

// askProvisioner annotates the claim with its external provisioner, and reports whether the annotation was missing.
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

// provisionDirectory creates a local volume. The selected node creates the directory itself. It only plans the writes, and
// reports a failure in an Event on the claim.
func (p provisioner) provisionDirectory(c *corev1.PersistentVolumeClaim, class *storagev1.StorageClass) {
	if p.held(c) {
		return
	}
	if err := unsupported(c, class); err != nil {
		p.reportFailure(c, err)
		return
	}
	selected := c.Annotations[selectednode.Annotation]
	o, exists := p.view.Get(fsm.Key{Resource: "nodes", Name: selected})
	if !exists {
		p.reselect(c, "is gone")
		return
	}
	node, ok := o.Value.(*corev1.Node)
	if !ok || node.Annotations[localvolume.PathAnnotation] == "" {
		p.reportFailure(c, fmt.Errorf("node %q has not reported its directory for local volumes: the annotation %s is missing", selected, localvolume.PathAnnotation))
		p.plan.At(p.now.Add(retryInterval))
		return
	}
	p.create(c, p.localVolumeFor(c, class, node))
}

func (p provisioner) create(c *corev1.PersistentVolumeClaim, pv *corev1.PersistentVolume) {
	if volumeutil.Volume(p.view, pv.Name) != nil {
		p.reportFailure(c, fmt.Errorf("volume %q already exists and does not match the claim", pv.Name))
		return
	}
	p.plan.Create(volumeutil.Volumes, pv)
	p.plan.Report(volumeutil.Claims, c, corev1.EventTypeNormal, "ProvisioningSucceeded",
		fmt.Sprintf("Successfully provisioned volume %s using %s", pv.Name, pv.Annotations[localvolume.ProvisionedBy]))
}

// reselect lets the scheduler choose again. The reason follows the words "node NAME".
func (p provisioner) reselect(c *corev1.PersistentVolumeClaim, why string) {
	next := c.DeepCopy()
	delete(next.Annotations, selectednode.Annotation)
	p.plan.Update(volumeutil.Claims, next)
	p.plan.Report(volumeutil.Claims, c, corev1.EventTypeWarning, "ProvisioningFailed",
		fmt.Sprintf("node %q %s; the scheduler will choose another node", c.Annotations[selectednode.Annotation], why))
}

// unsupported explains why a local directory cannot satisfy the claim or its class, or returns nil.
func unsupported(c *corev1.PersistentVolumeClaim, class *storagev1.StorageClass) error {
	switch {
	case c.Annotations[selectednode.Annotation] == "":
		return fmt.Errorf("class %q binds immediately, but a local volume cannot be created until its pod is scheduled: use a class with volumeBindingMode WaitForFirstConsumer", class.Name)
	case !volumeutil.SingleWriter(c):
		return problem.Errorf(problem.AccessModeUnsupported,
			"a local volume is a directory on one node and cannot be shared, so it supports only ReadWriteOnce and ReadWriteOncePod")
	case c.Spec.VolumeMode != nil && *c.Spec.VolumeMode == corev1.PersistentVolumeBlock:
		return errors.New("a local directory is not a block device: volumeMode Block is not supported")
	case c.Spec.Selector != nil:
		return errors.New("claim Selector is not supported")
	case c.Spec.DataSource != nil || c.Spec.DataSourceRef != nil:
		return errors.New("a local directory always starts empty: a data source is not supported")
	case len(class.Parameters) > 0:
		return fmt.Errorf("class %q has parameters, but provisioner %s does not support any", class.Name, localvolume.Provisioner)
	case len(class.MountOptions) > 0:
		//lint:ignore ST1005 Kubernetes defines this message.
		return fmt.Errorf("Mount options are not supported by the provisioner but StorageClass %q has mount options %v", class.Name, class.MountOptions)
	}
	return nil
}

// localVolumeFor returns the local volume for the claim on the node.
func (p provisioner) localVolumeFor(c *corev1.PersistentVolumeClaim, class *storagev1.StorageClass, node *corev1.Node) *corev1.PersistentVolume {
	pv := p.volumeFor(c, class, localvolume.Finalizer)
	pv.Annotations[localvolume.NodeAnnotation] = node.Name
	pv.Spec.Local = &corev1.LocalVolumeSource{Path: path.Join(node.Annotations[localvolume.PathAnnotation], pv.Name)}
	pv.Spec.NodeAffinity = localvolume.Affinity(node.Name)
	return pv
}

// volumeFor returns the claim's volume without a source. Its name is derived from the claim's UID, so it is never created
// twice.
func (p provisioner) volumeFor(c *corev1.PersistentVolumeClaim, class *storagev1.StorageClass, finalizer string) *corev1.PersistentVolume {
	pv := &corev1.PersistentVolume{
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
	copyFromClaim(p.view, pv, c)
	if isEphemeral(p.view, c) {
		pv.Annotations[volumedata.EphemeralAnnotation] = "true"
	}
	return pv
}

// isEphemeral reports whether the claim was created for a generic ephemeral volume. It is not enough that a pod owns the
// claim, because the data of such a volume skips the trash.
func isEphemeral(v fsm.View, c *corev1.PersistentVolumeClaim) bool {
	owner := metav1.GetControllerOfNoCopy(c)
	if owner == nil {
		return false
	}
	o, exists := v.Get(fsm.Key{Resource: "pods", Namespace: c.Namespace, Name: owner.Name})
	if !exists || o.Value.GetUID() != owner.UID {
		return false
	}
	pod := o.Value.(*corev1.Pod)
	return slices.ContainsFunc(pod.Spec.Volumes, func(volume corev1.Volume) bool {
		claimName, ephemeral := volumeutil.ClaimOf(pod, &volume)
		return ephemeral && claimName == c.Name
	})
}

func requestOf(c *corev1.PersistentVolumeClaim) resource.Quantity {
	return *c.Spec.Resources.Requests.Storage()
}

// resize expands the volume of a claim that requests more than it has. A local directory has no size, so only the numbers
// change. Volumes of other drivers are left to those drivers. Admission has checked that the class allows expansion.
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
		p.events.recordOnClaim(c, corev1.EventTypeNormal, "ExternalExpanding", "waiting for an external controller to expand this PVC")
	case localvolume.NodeOf(pv) == "":
		p.events.recordOnClaim(c, corev1.EventTypeWarning, "ExternalExpanding", "waiting for an external controller to expand this PVC")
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
