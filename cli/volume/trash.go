package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
)

// Confirm gets a description of what is about to happen, and returns an error unless the user agrees.
type Confirm func(plan string) error

// Trash describes the trash of deleted volumes.
type Trash struct {
	On bool `json:"on"`
	// Keep is how long newly deleted data stays, as in "24h0m0s". It is empty if the trash is off.
	Keep    string `json:"keep,omitempty"`
	Volumes []Row  `json:"volumes"`
}

// Trash returns the setting and the content of the trash.
func (c Cluster) Trash(ctx context.Context) (Trash, error) {
	disks, err := c.survey(ctx)
	if err != nil {
		return Trash{}, err
	}
	keep, err := c.trashKeep(ctx)
	if err != nil {
		return Trash{}, err
	}
	all, err := c.storedOn(ctx, "")
	if err != nil {
		return Trash{}, err
	}
	disks.Disks = disks.In(c.surroundings(ctx, all, c.claimsByName(ctx)))
	rows, _ := unusedRows(disks, all)
	c.noteIncompleteReports(disks)
	trash := Trash{On: keep > 0, Volumes: slices.DeleteFunc(rows, func(r Row) bool { return r.Expires.IsZero() })}
	if trash.On {
		trash.Keep = keep.String()
	}
	return trash, nil
}

// trashKeep returns how long the trash keeps deleted data, or zero if it is off.
func (c Cluster) trashKeep(ctx context.Context) (time.Duration, error) {
	var setting corev1.ConfigMap
	err := c.API.Get(ctx, configMaps, volumedata.TrashNamespace, volumedata.TrashName, &setting)
	if apierrors.IsNotFound(err) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	keep, err := volumedata.KeepOf(&setting)
	if err != nil {
		c.notef("The trash uses its default time, because %v", err)
	}
	return keep, nil
}

// TurnTrashOn makes the nodes keep the data of deleted volumes.
func (c Cluster) TurnTrashOn(ctx context.Context, keep time.Duration) error {
	setting := volumedata.TrashSetting(keep)
	err := c.API.Create(ctx, configMaps, setting.DeepCopy())
	if apierrors.IsAlreadyExists(err) {
		err = c.API.Update(ctx, configMaps, setting, "")
	}
	return err
}

// TurnTrashOff makes the nodes erase the data of a deleted volume at once. What is in the trash stays until its time is up.
func (c Cluster) TurnTrashOff(ctx context.Context) error {
	err := c.API.Delete(ctx, configMaps, volumedata.TrashNamespace, volumedata.TrashName, metav1.DeleteOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}

// EmptyTrash erases the trash. If name or node is not empty, it erases only the data of that volume or on that node. It
// continues after a failure, and returns all errors.
func (c Cluster) EmptyTrash(ctx context.Context, name, node string, confirm Confirm) error {
	disks, err := c.survey(ctx)
	if err != nil {
		return err
	}
	if node != "" && !disks.Exists(node) {
		return errNoNode(node)
	}
	defer c.notePendingDeletions(ctx)
	doomed := disks.trash(name, node)
	if len(doomed) == 0 && name != "" {
		return fmt.Errorf("volume %s is not in the trash; see holt volume trash", name)
	}
	if name == "" {
		before := len(doomed)
		doomed, err = c.withoutNeeded(ctx, doomed)
		if err != nil {
			return err
		}
		if before > 0 && len(doomed) == 0 {
			return nil
		}
	}
	if len(doomed) == 0 && node != "" {
		c.notef("The trash of node %s is empty.", node)
		return nil
	}
	if len(doomed) == 0 {
		c.Note("The trash is empty.")
		return nil
	}
	plan := "This erases the following data, which cannot be undone:"
	for _, f := range doomed {
		plan += "\n  " + describeData(f)
	}
	if err := confirm(plan); err != nil {
		return err
	}
	return c.erase(ctx, disks, doomed)
}

// erase asks the nodes to erase data in their trash. It continues after a failure, and returns all errors.
func (c Cluster) erase(ctx context.Context, disks survey, doomed []volumedata.Found) error {
	var errs []error
	for i, f := range doomed {
		query := ""
		if i+1 < len(doomed) && doomed[i+1].Node == f.Node {
			query = volumedata.ParamMore
		}
		if ctx.Err() != nil {
			return errors.New("interrupted; run the command again to erase the rest")
		}
		if !disks.Ready(f.Node) {
			errs = append(errs, fmt.Errorf("volume %s stays, because node %s is not Ready", f.Volume, f.Node))
		} else if err := c.askWithQuery(ctx, f, volumedata.Erase, query); err != nil {
			errs = append(errs, err)
		}
	}
	c.notef("Erased %d of %d volumes.", len(doomed)-len(errs), len(doomed))
	c.noteIncompleteReports(disks)
	return errors.Join(errs...)
}

// withoutNeeded leaves out the trash that a restored volume refers to, which its node would not erase, and says so.
func (c Cluster) withoutNeeded(ctx context.Context, trash []volumedata.Found) ([]volumedata.Found, error) {
	all, err := c.storedOn(ctx, "")
	if err != nil {
		return nil, err
	}
	restored := map[string]bool{}
	for _, v := range all {
		restored[v.name] = !v.beingDeleted()
	}
	return slices.DeleteFunc(trash, func(f volumedata.Found) bool {
		needed := restored[f.Volume] && !f.Discarded
		if needed {
			c.notef("Keeping %s, because a volume with that name exists again; see holt volume list.", describeData(f))
		}
		return needed
	}), nil
}

// notePendingDeletions says if more volumes are on their way to the trash. It stays silent if it cannot find out.
func (c Cluster) notePendingDeletions(ctx context.Context) {
	all, _ := c.storedOn(ctx, "")
	pending := slices.DeleteFunc(all, func(v stored) bool { return v.snapshot() || !v.beingDeleted() })
	if len(pending) > 0 {
		c.notef("Some volumes are still being deleted (%d), and may reach the trash later.", len(pending))
	}
}

// trash returns the data in the trash. An empty name or node selects all.
func (s survey) trash(name, node string) (all []volumedata.Found) {
	for _, holder := range s.Nodes() {
		report, _ := s.Report(holder)
		for _, data := range report.Data {
			if data.InTrash() && (name == "" || data.Volume == name) && (node == "" || holder == node) {
				all = append(all, volumedata.Found{Node: holder, Data: data})
			}
		}
	}
	return all
}

func describeData(f volumedata.Found) string {
	text := f.Volume + " on node " + f.Node
	if f.Claim != "" {
		text += " (PVC " + f.Namespace + "/" + f.Claim + ")"
	}
	return text
}

// replacing calls replace, and then says how to get the claim's old data back if its node has put that into the trash. It goes by
// the node's report, because the trash may be off, and a disk image does not keep replaced data.
// A user who may not read the reports learns who can.
func (c Cluster) replacing(ctx context.Context, claim *corev1.PersistentVolumeClaim, replace func() error) error {
	before, surveyErr := c.survey(ctx)
	if err := replace(); err != nil {
		return err
	}
	if surveyErr != nil {
		c.notef("If PVC %s has a local volume, a cluster administrator may find its old data with holt volume trash.", claim.Name)
		return nil
	}
	after, _ := c.survey(ctx) // after an error, it has no reports
	for _, f := range after.trash("", "") {
		if f.Namespace == claim.Namespace && f.Claim == claim.Name && len(before.trash(f.Volume, f.Node)) == 0 {
			adopt := volumedata.AdoptCommand(volumedata.Volume{Name: f.Volume}, []volumedata.Found{f})
			c.notef("The old data is in the trash. To bring it back, run: %s", volumedata.ReplaceIfTaken(adopt, f.Volume, claim))
		}
	}
	return nil
}

// Discard treats data that no claim uses as deleted, so it goes to the trash if that is on. node may be empty, unless the
// volume has a claim.
func (c Cluster) Discard(ctx context.Context, name, node string, confirm Confirm) error {
	disks, err := c.survey(ctx)
	if err != nil {
		return err
	}
	v, err := c.lookUp(ctx, name)
	if err != nil {
		return err
	}
	keep, err := c.trashKeep(ctx)
	if err != nil {
		return err
	}
	action := "The trash is off, so this erases"
	if keep > 0 {
		action = "A node that is short of disk space empties its trash at once.\nThis moves to the trash"
	}

	unused := slices.DeleteFunc(disks.Unused(v.records()), func(f volumedata.Found) bool { return node != "" && f.Node != node })
	if len(unused) == 0 {
		if v.pv != nil && volumedata.LabelOf(v.pv).Ephemeral {
			action = "An ephemeral volume skips the trash, so this erases"
		}
		if disks.filesAreGone(v) {
			action = "The volume has no files where its records point, so nothing goes to the trash. This removes the records of"
		}
		return c.discardRecords(ctx, v, node, func() error { return confirm(action + ":" + disks.describeRecords(v)) })
	}
	plan := action + ":"
	for _, f := range unused {
		plan += "\n  " + describeData(f)
	}
	if v.records().Exists() && !disks.Usable(v.records()) {
		plan += "\nWARNING: the " + v.String() + " is Unavailable, so this may be its only data."
	}
	if err := confirm(plan); err != nil {
		return err
	}
	for _, f := range unused {
		if err := c.ask(ctx, f, volumedata.Discard); err != nil {
			return err
		}
		c.notef("Discarded %s.", describeData(f))
	}
	return nil
}

// describeRecords lists a volume whose records are to be discarded, and the data that this leaves alone. The volume must exist.
func (s survey) describeRecords(v stored) string {
	text := "\n  volume " + v.name + " on " + describeNodes(v.nodes())
	others := s.Unused(v.records())
	if len(others) > 0 {
		text += "\nThis does not discard the volume's data on " + nodesOf(others) + "; see holt volume list."
	}
	return text
}

// filesAreGone reports whether each node of the volume lacks its files, or has left the cluster.
func (s survey) filesAreGone(v stored) bool {
	mayHaveFiles := func(node string) bool { return s.Exists(node) && !s.Missing(node, v.name) }
	return v.records().Exists() && !slices.ContainsFunc(v.nodes(), mayHaveFiles)
}

// discardRecords deletes a retained volume whose claim is gone.
func (c Cluster) discardRecords(ctx context.Context, v stored, node string, confirm func() error) error {
	switch {
	case !v.records().Exists() || node != "" && !v.isOn(node):
		return fmt.Errorf("there is no unused data of volume %s to discard; see holt volume list", v.name)
	case v.snapshot():
		return fmt.Errorf("volume %s is a volume snapshot; delete its VolumeSnapshot instead", v.name)
	case node != "" && len(v.nodes()) > 1:
		return fmt.Errorf("the copy on node %s is part of volume %s; to discard the whole volume, omit --node", node, v.name)
	}
	if ref := v.claim(); ref != nil {
		owner, err := c.findClaim(ctx, ref.Namespace, ref.Name)
		if err != nil {
			return err
		}
		if owner != nil && (owner.Spec.VolumeName == "" || owner.Spec.VolumeName == v.name) {
			return fmt.Errorf("volume %s is the present data of PVC %s/%s; if you really want to remove that data, "+
				"delete that PVC first", v.name, ref.Namespace, ref.Name)
		}
	}
	if err := confirm(); err != nil {
		return err
	}
	// Do not retry after a conflict, because the volume may have been bound again.
	var err error
	if v.pv == nil {
		unchanged := &metav1.Preconditions{ResourceVersion: &v.record.ResourceVersion}
		err = c.API.Delete(ctx, copies.Resource, "", v.name, metav1.DeleteOptions{Preconditions: unchanged})
	} else {
		// The leader only reclaims a volume whose claim is gone, so an Available one needs the UID of a claim that does not exist.
		v.pv.Spec.ClaimRef = cmp.Or(v.pv.Spec.ClaimRef, &corev1.ObjectReference{})
		v.pv.Spec.ClaimRef.UID = cmp.Or(v.pv.Spec.ClaimRef.UID, "discarded")
		v.pv.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimDelete
		delete(v.pv.Annotations, adoptingAnnotation)
		metav1.SetMetaDataAnnotation(&v.pv.ObjectMeta, volumedata.DiscardedAnnotation, "true")
		err = c.API.Update(ctx, volumes, v.pv, "")
	}
	if err != nil {
		return err
	}
	c.notef("Discarded volume %s.", v.name)
	return nil
}
