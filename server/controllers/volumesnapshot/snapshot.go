package volumesnapshot

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

type snapshot = snapshotv1.VolumeSnapshot

func claimOf(s *snapshot) string { return ptr.Deref(s.Spec.Source.PersistentVolumeClaimName, "") }

// snapshot plans the next step of a volume snapshot.
func (p *planner) snapshot(s *snapshot) {
	key := p.watch(volumeutil.ContentKey(s))
	c := volumeutil.Decode[content](p.view, key) // nil if the content is missing or cannot be decoded
	marked := slices.Contains(s.Finalizers, ownFinalizer)
	if c != nil && c.Spec.Driver != copies.Driver {
		p.removeFinalizers(p.key, ownFinalizer)
		return
	}
	switch bound := c != nil && volumeutil.ContentIsOf(c, s); {
	case s.DeletionTimestamp != nil && bound:
		p.deleteSnapshot(s, c)
	case s.DeletionTimestamp != nil:
		if marked {
			p.removeFinalizers(p.key, ownFinalizer, sourceFinalizer, boundFinalizer)
		}
	case bound:
		added := p.addFinalizer(p.key, ownFinalizer)
		if !added {
			p.copyContentStatus(s, c)
		}
	case c != nil:
		p.bind(s, c)
	case !marked && p.otherDriver(s): // left to that driver's controller
	case claimOf(s) == "" || (s.Status != nil && s.Status.BoundVolumeSnapshotContentName != nil):
		p.fail(s, "SnapshotContentMissing", fmt.Errorf("VolumeSnapshotContent %q does not exist", key.Name))
	default:
		if err := p.createContent(s); err != nil {
			p.fail(s, "SnapshotContentCreationFailed", err)
		}
	}
}

// otherDriver reports whether a volume snapshot without a content belongs to another driver.
// Holt handles all other volume snapshots, because the cluster may have no other controller.
func (p *planner) otherDriver(s *snapshot) bool {
	driver := ""
	if s.Spec.VolumeSnapshotClassName != nil {
		if class := p.findClass(*s.Spec.VolumeSnapshotClassName); class != nil {
			driver = class.Driver
		}
	}
	if claimOf(s) != "" {
		key := p.watch(claimKey(s.Namespace, claimOf(s)))
		if claim := volumeutil.Claim(p.view, key.Namespace, key.Name); claim != nil {
			driver = cmp.Or(p.driverOf(claim), driver)
		}
	}
	return driver != "" && driver != copies.Driver && driver != localvolume.Provisioner
}

// driverOf returns the CSI driver or the provisioner of a claim's volume, or nothing if it has neither.
func (p *planner) driverOf(claim *corev1.PersistentVolumeClaim) string {
	if pv := volumeutil.Volume(p.view, claim.Spec.VolumeName); pv != nil {
		if pv.Spec.CSI != nil {
			return pv.Spec.CSI.Driver
		}
		return pv.Annotations[localvolume.ProvisionedBy]
	}
	if class := volumeutil.Class(p.view, volumeutil.ClassName(claim)); class != nil {
		return class.Provisioner
	}
	return ""
}

// createContent plans the first of these steps that is still needed: set the default class, add the finalizer to the
// volume snapshot, add the finalizer to the claim, and create the content.
func (p *planner) createContent(s *snapshot) error {
	key := p.watch(claimKey(s.Namespace, claimOf(s)))
	record, err := volumeutil.ClaimRecord(p.view, key.Namespace, key.Name)
	if err != nil {
		return err
	}
	if claim := p.stored(key); claim.GetDeletionTimestamp() != nil && !slices.Contains(claim.GetFinalizers(), claimFinalizer) {
		return fmt.Errorf("claim %q is being deleted", key.Name)
	}
	if s.Spec.VolumeSnapshotClassName == nil {
		names := p.defaultClasses()
		if len(names) > 1 {
			return fmt.Errorf("the driver has several default classes: %s; set volumeSnapshotClassName, or mark only one class as the default", strings.Join(names, ", "))
		}
		if len(names) == 1 {
			p.setField(p.key, names[0], "spec", "volumeSnapshotClassName")
			return nil
		}
	}
	class, err := p.class(s.Spec.VolumeSnapshotClassName)
	if err != nil {
		return err
	}
	// It returns true if it has planned an update, and the next plan then continues from here.
	if p.addFinalizer(p.key, ownFinalizer) {
		return nil
	}
	if p.addFinalizer(key, claimFinalizer) {
		return nil
	}

	c := &kinds.CustomObject{}
	c.APIVersion = snapshotv1.SchemeGroupVersion.String()
	c.Kind = "VolumeSnapshotContent"
	c.Name = volumeutil.ContentKey(s).Name
	c.Finalizers = []string{contentFinalizer}
	c.Edit()["spec"] = fields(&snapshotv1.VolumeSnapshotContentSpec{
		Driver: copies.Driver, DeletionPolicy: class.DeletionPolicy, VolumeSnapshotClassName: s.Spec.VolumeSnapshotClassName,
		Source:            snapshotv1.VolumeSnapshotContentSource{VolumeHandle: &record.Name},
		SourceVolumeMode:  volumeutil.Claim(p.view, key.Namespace, key.Name).Spec.VolumeMode,
		VolumeSnapshotRef: corev1.ObjectReference{APIVersion: c.APIVersion, Kind: "VolumeSnapshot", Namespace: s.Namespace, Name: s.Name, UID: s.UID},
	})
	p.Create(volumeutil.SnapshotContents, c)
	p.Report(p.key.Resource, p.stored(p.key), corev1.EventTypeNormal, "CreatingSnapshot", "Copying the volume "+record.Name)
	return nil
}

// bind gives a pre-provisioned content to the volume snapshot for which an administrator has made it.
func (p *planner) bind(s *snapshot, c *content) {
	switch ref := c.Spec.VolumeSnapshotRef; {
	case c.Spec.Source.SnapshotHandle == nil:
		p.fail(s, "SnapshotContentMismatch", fmt.Errorf("VolumeSnapshotContent %q has no spec.source.snapshotHandle", c.Name))
	case ref.Namespace != s.Namespace || ref.Name != s.Name || ref.UID != "":
		p.fail(s, "SnapshotContentMisbound", fmt.Errorf("VolumeSnapshotContent %q is for another VolumeSnapshot; see its spec.volumeSnapshotRef", c.Name))
	default:
		p.setField(volumeutil.ContentKey(s), string(s.UID), "spec", "volumeSnapshotRef", "uid")
	}
}

// copyContentStatus copies the content's status into the volume snapshot's status.
func (p *planner) copyContentStatus(s *snapshot, c *content) {
	old := ptr.Deref(s.Status, snapshotv1.VolumeSnapshotStatus{})
	from := ptr.Deref(c.Status, snapshotv1.VolumeSnapshotContentStatus{})
	ready := ptr.Deref(from.ReadyToUse, false)
	wasReady := ptr.Deref(old.ReadyToUse, false)
	next := old
	next.BoundVolumeSnapshotContentName = &c.Name
	next.ReadyToUse = &ready
	if from.CreationTime != nil {
		next.CreationTime = &metav1.Time{Time: time.Unix(0, *from.CreationTime).Truncate(time.Second)}
	}
	if from.RestoreSize != nil {
		next.RestoreSize = resource.NewQuantity(*from.RestoreSize, resource.BinarySI)
	}
	if !foreign(old.Error) || ready != wasReady {
		next.Error = from.Error
	}
	changed := p.setStatus(&old, &next)
	if changed && ready && !wasReady {
		p.Report(p.key.Resource, p.stored(p.key), corev1.EventTypeNormal, "SnapshotReady", fmt.Sprintf("Snapshot %s/%s is ready to use.", s.Namespace, s.Name))
	}
	if from.Error != nil {
		p.recordEvent(corev1.EventTypeWarning, "SnapshotCreationFailed", strings.TrimPrefix(messageOf(from.Error), errorMark))
	}
}

// fail reports why a volume snapshot has no content, in an Event and in its status. If the status holds an error from
// another controller, that error stays.
func (p *planner) fail(s *snapshot, reason string, err error) {
	old := ptr.Deref(s.Status, snapshotv1.VolumeSnapshotStatus{})
	next := old
	next.ReadyToUse = new(false)
	next.Error = p.warn(old.Error, reason, err)
	if !foreign(old.Error) {
		p.setStatus(&old, &next)
	}
}

// deleteSnapshot applies the deletion policy, after the claims that are restored from the volume snapshot have their volumes.
func (p *planner) deleteSnapshot(s *snapshot, c *content) {
	for o := range p.view.ByIndex(volumeutil.Claims, kinds.ByVolume, "") {
		if claim := o.Value.(*corev1.PersistentVolumeClaim); claim.Namespace == s.Namespace && volumeutil.RestoredSnapshot(claim) == s.Name {
			p.watch(o.Key)
			p.recordEvent(corev1.EventTypeWarning, "SnapshotDeletePending",
				fmt.Sprintf("claim %q is waiting to be restored from this snapshot; start a pod that uses the claim, or delete the claim", claim.Name))
			return
		}
	}
	if c.Spec.DeletionPolicy == snapshotv1.VolumeSnapshotContentDelete && c.DeletionTimestamp == nil {
		p.Delete(volumeutil.SnapshotContents, p.edit(volumeutil.ContentKey(s)))
		return
	}
	p.removeFinalizers(p.key, ownFinalizer, sourceFinalizer, boundFinalizer)
}
