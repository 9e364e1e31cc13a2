package volumesnapshot

import (
	"errors"
	"fmt"
	"time"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// spaceRetryDelay is how long a content waits before it checks again for free space on its node.
const spaceRetryDelay = 10 * time.Second

type content = snapshotv1.VolumeSnapshotContent

func (p *planner) record(key fsm.Key) *copies.VolumeCopies {
	return volumeutil.Record(p.view, p.watch(key).Name)
}

// content plans the next step of a content of Holt's driver.
func (p *planner) content(c *content) {
	key := volumeutil.ContentRecordKey(c)
	record := p.record(key)
	if record != nil && !record.Spec.Snapshot {
		record = nil
	}
	if c.DeletionTimestamp != nil && !p.hasSnapshot(c) {
		p.deleteContent(c, record)
		return
	}
	if c.DeletionTimestamp == nil {
		added := p.addFinalizer(p.key, contentFinalizer)
		if added {
			return
		}
	}

	old := ptr.Deref(c.Status, snapshotv1.VolumeSnapshotContentStatus{})
	next := old
	// An error from any case is reported after the switch, in an Event and in the content's status.
	var err error
	switch {
	case record != nil && record.DeletionTimestamp == nil:
		next.SnapshotHandle = &record.Name
		err = problemOf(record)
	case record != nil || old.SnapshotHandle != nil || c.Spec.Source.VolumeHandle == nil:
		err = fmt.Errorf("no volume snapshot has the handle %q; see kubectl get volumecopies", key.Name)
	default:
		err = p.createRecord(c, key.Name)
		if err == nil {
			return
		}
	}
	next.ReadyToUse = new(err == nil && record.Spec.Capacity > 0)
	next.Error = nil
	if err != nil {
		next.Error = p.warn(old.Error, "SnapshotCreationFailed", err)
	} else if *next.ReadyToUse {
		next.RestoreSize = new(max(record.Spec.Request, record.Spec.Capacity))
		next.CreationTime = new(ptr.Deref(old.CreationTime, p.takenAt(c, record).UnixNano()))
	}
	p.setStatus(&old, &next)
}

// takenAt returns the creation time for a record that has just become ready. For a new snapshot that is now, because the
// agent may have waited a long time for the volume to be unused.
func (p *planner) takenAt(c *content, record *copies.VolumeCopies) time.Time {
	if c.Spec.Source.SnapshotHandle != nil {
		return record.CreationTimestamp.Time
	}
	return p.now
}

// problemOf returns the reason why the agent cannot fill or keep a volume snapshot's image.
func problemOf(record *copies.VolumeCopies) error {
	for _, c := range record.Spec.Copies {
		cannotFill := c.Problem != "" && record.Spec.Capacity == 0
		if c.State == copies.Current && (c.Failed || cannotFill) {
			return fmt.Errorf("node %s: %s", c.Node, c.Problem)
		}
	}
	return nil
}

// createRecord asks the agent of the volume's node for a copy. It only plans the write, and reserves no room if it returns
// an error.
func (p *planner) createRecord(c *content, name string) error {
	if c.Spec.VolumeSnapshotRef.UID == "" {
		return errors.New("spec.source.volumeHandle needs spec.volumeSnapshotRef.uid; use spec.source.snapshotHandle, or create a VolumeSnapshot and let Holt create its VolumeSnapshotContent")
	}
	class, err := p.class(c.Spec.VolumeSnapshotClassName)
	if err != nil {
		return err
	}
	volume := p.record(fsm.Key{Resource: copies.Store, Name: *c.Spec.Source.VolumeHandle})
	if volume == nil {
		return fmt.Errorf("the volume %s does not exist", *c.Spec.Source.VolumeHandle)
	}
	source, err := volumeutil.AsSource(p.view, volume)
	if err != nil {
		return err
	}
	record := &copies.VolumeCopies{ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: copies.Spec{Snapshot: true, Request: source.Size(), FSType: volume.Spec.FSType,
			Copies: []copies.Copy{{Node: source.Node, ID: 1, State: copies.Current}}}}
	if err := source.Fill(&record.Spec); err != nil {
		return err
	}
	record.Spec.MayPause = record.Spec.MayPause || class.Parameters["mayPause"] == "true"
	room := p.room.In(p.view)
	if refusal := room.Refusal(source.Node, &record.Spec); refusal != "" {
		p.At(p.now.Add(spaceRetryDelay))
		return fmt.Errorf("node %s %s; move the volume, or delete volumes or volume snapshots on that node that you do not need", source.Node, refusal)
	}
	namespace := c.Spec.VolumeSnapshotRef.Namespace
	if err := room.CheckShare(namespace, source.Node, record.Spec.Request); err != nil {
		p.At(p.now.Add(spaceRetryDelay))
		return fmt.Errorf("on node %s, %w", source.Node, err)
	}
	if err := p.quotas.take(p.view, namespace, record.Spec.Request); err != nil {
		p.At(p.now.Add(spaceRetryDelay))
		return err
	}
	room.TakeFor(namespace, name, &record.Spec)
	p.Create(copies.Store, record)
	return nil
}

// hasSnapshot reports whether the content's volume snapshot exists. A deleted content waits for it, as in Kubernetes.
func (p *planner) hasSnapshot(c *content) bool {
	ref := c.Spec.VolumeSnapshotRef
	o, ok := p.view.Get(p.watch(fsm.Key{Resource: volumeutil.Snapshots, Namespace: ref.Namespace, Name: ref.Name}))
	return ok && o.Value.GetUID() == ref.UID
}

// deleteContent applies the deletion policy. It does not wait for the node, which removes the image when it can.
func (p *planner) deleteContent(c *content, record *copies.VolumeCopies) {
	if c.Spec.DeletionPolicy != snapshotv1.VolumeSnapshotContentDelete || record == nil || record.DeletionTimestamp != nil {
		p.removeFinalizers(p.key, contentFinalizer)
		return
	}
	if reader := volumeutil.CopiedTo(p.view, record.Name); reader != "" {
		p.watch(fsm.Key{Resource: copies.Store, Name: reader})
		p.recordEvent(corev1.EventTypeNormal, "SnapshotDeletePending", fmt.Sprintf("waiting until the volume %s is restored", reader))
		return
	}
	p.Delete(copies.Store, record.DeepCopy())
}
