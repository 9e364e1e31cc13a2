package amend

import (
	"slices"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// snapshotBeingDeleted is the annotation with which Kubernetes' snapshot controller lets a driver delete a content's data.
const snapshotBeingDeleted = "snapshot.storage.kubernetes.io/volumesnapshot-being-deleted"

// protectSnapshots applies the rules for claims and volumes to VolumeSnapshots and their contents.
func (a *amendment) protectSnapshots() {
	for _, c := range a.backup.contents {
		if slices.ContainsFunc(a.present.sameContents(c), (*content).retains) {
			a.retainContent(c, retainedNow)
		}
		a.keepPointInTime(c)
	}
	for key, s := range a.backup.snapshots {
		a.cancelSnapshotDeletion(key, s)
	}
	for _, c := range a.backup.contents {
		a.stopContentDeletion(c)
	}
}

func (c *content) builtIn() bool { return c.typed.Spec.Driver == copies.Driver }

func (c *content) recordName() string { return volumeutil.ContentRecordKey(&c.typed).Name }

func (c *content) retains() bool {
	spec, _ := c.Content()["spec"].(map[string]any)
	return spec["deletionPolicy"] == string(snapshotv1.VolumeSnapshotContentRetain)
}

// set changes a field of the content's spec or status.
func (c *content) set(section, field, value string) {
	all := c.Edit()
	fields, ok := all[section].(map[string]any)
	if !ok {
		fields = map[string]any{}
		all[section] = fields
	}
	fields[field] = value
}

func (c *content) describe() holtapi.RestoreEffect {
	return holtapi.RestoreEffect{Namespace: c.typed.Spec.VolumeSnapshotRef.Namespace, Volume: c.Name,
		Class: ptr.Deref(c.typed.Spec.VolumeSnapshotClassName, "")}
}

// handleOfContent identifies a content by its name until the driver has taken the snapshot.
func handleOfContent(c *content) handle {
	id := c.typed.Spec.Source.SnapshotHandle
	if id == nil && c.typed.Status != nil {
		id = c.typed.Status.SnapshotHandle
	}
	if id == nil {
		return handle{id: c.Name}
	}
	return handle{c.typed.Spec.Driver, *id}
}

// sameContents returns the present contents with the name or the data of c.
func (p *present) sameContents(c *content) []*content {
	same := slices.Clone(p.contentsByHandle[handleOfContent(c)])
	if named := p.contents[c.Name]; named != nil {
		same = append(same, named)
	}
	return same
}

func (a *amendment) retainContent(c *content, reason string) {
	if !c.retains() {
		c.set("spec", "deletionPolicy", string(snapshotv1.VolumeSnapshotContentRetain))
		a.note(holtapi.EffectRetained, c.describe(), reason)
	}
}

// keepPointInTime marks a content as taken if its record is newer than the backup. Otherwise the controller would take the
// snapshot again under the same name, from the volume's later data.
func (a *amendment) keepPointInTime(c *content) {
	name := c.recordName()
	if c.builtIn() && a.backup.records[name] == nil && len(a.present.holdings(name)) > 0 {
		c.set("status", "snapshotHandle", name)
	}
}

// contentIsGone is volumeIsGone for a content.
func (a *amendment) contentIsGone(c *content) bool {
	if c.builtIn() {
		return a.dataIsGone(c.recordName())
	}
	return a.present.sameCluster && len(a.present.sameContents(c)) == 0
}

func (a *amendment) cancelSnapshotDeletion(key fsm.Key, s *snapshot) {
	c := a.backup.contents[volumeutil.ContentKey(&s.typed).Name]
	// Without a content, the deletion of a VolumeSnapshot reaches no data.
	if c == nil || a.contentIsGone(c) {
		return
	}
	if a.mayBeCollected(key) {
		a.retainContent(c, retainedOwner)
	}
	a.cancelNamespaceDeletion(key.Namespace)
	if terminating(s) {
		cancelDeletion(s)
		s.SetOwnerReferences(nil) // as for a claim
		a.note(holtapi.EffectDeletionCanceled, c.describe(), "VolumeSnapshot "+s.Name)
	}
}

func (a *amendment) stopContentDeletion(c *content) {
	ref := c.typed.Spec.VolumeSnapshotRef
	s := a.backup.snapshots[fsm.Key{Resource: volumeutil.Snapshots, Namespace: ref.Namespace, Name: ref.Name}]
	bound := s != nil && volumeutil.ContentIsOf(&c.typed, &s.typed)
	switch {
	case bound && !a.backup.doomed(s):
		delete(c.Annotations, snapshotBeingDeleted)
		if terminating(c) {
			cancelDeletion(c)
			a.note(holtapi.EffectDeletionCanceled, c.describe(), "the VolumeSnapshotContent")
		}
	case c.retains(), ref.UID == "" && !terminating(c): // the second waits for its VolumeSnapshot
	case !c.builtIn():
		a.retainContent(c, retainedDeletion)
	case !bound && terminating(c):
		a.backup.removeContent(c.Name)
		a.note(holtapi.EffectLeftOut, c.describe(), "a VolumeSnapshotContent")
		if record := a.backup.records[c.recordName()]; record != nil && record.Spec.Snapshot {
			a.leaveOut(record.Name)
		}
	}
}
