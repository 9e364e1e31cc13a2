package volume

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/copies"
	"github.com/holt-project/holt/internal/contract/transfer"
	"github.com/holt-project/holt/internal/contract/volumedata"
)

// replaceIfLost gives an import a new volume to fill if the claim's data is gone. A missing volume is never created again under
// its old name, where it could be taken for the old data. Instead, the claim is created again, marked as incomplete so that no
// pod starts on it.
//
// It returns the claim as it is afterwards, and sets o.Node to the lost volume's node unless the user has chosen one.
func (c Cluster) replaceIfLost(ctx context.Context, claim *corev1.PersistentVolumeClaim, o *Import) (*corev1.PersistentVolumeClaim, error) {
	if claim.Spec.VolumeName == "" || claim.Status.Phase == corev1.ClaimPending {
		return claim, nil
	}
	v, err := c.lookUp(ctx, claim.Spec.VolumeName)
	if err != nil {
		return nil, err
	}
	disks, err := c.survey(ctx)
	if err != nil {
		return nil, err
	}
	records := v.records()
	if records.Exists() && !disks.Lost(records) {
		return claim, nil
	}
	if unused := disks.Unused(records); len(unused) > 0 && !o.Overwrite {
		return nil, fmt.Errorf("the files of PVC %s are missing, but there is data for it on %s; to use that data, run: %s\n"+
			"To import the archive instead, pass --overwrite, which leaves that data where it is",
			claim.Name, nodesOf(unused), volumedata.AdoptCommand(records, unused))
	}
	if records.Exists() && disks.hasDamagedImage(v) && !o.Overwrite {
		return nil, fmt.Errorf("PVC %s is unusable, because %s\nTo delete what is left of its disk image and import the archive, pass --overwrite",
			claim.Name, disks.Health(records).Reason)
	}
	if records.Exists() && disks.Ready(v.node()) {
		o.Node = cmp.Or(o.Node, v.node())
	}
	if o.Node == "" {
		return nil, fmt.Errorf("the data of PVC %s is gone, and its node is not available; choose the node for a new volume with --node", claim.Name)
	}
	if _, err := c.readyNode(ctx, o.Node); err != nil {
		return nil, err
	}
	if err := c.checkReplaceable(ctx, claim); err != nil {
		return nil, err
	}

	c.notef("The files of volume %s are missing, so the import needs a new volume.", v.name)
	next := successor(claim)
	next.Annotations[transfer.IncompleteAnnotation] = "true"
	if err := c.replaceClaim(ctx, claim, next); err != nil {
		return nil, err
	}
	return c.claim(ctx, claim.Namespace, claim.Name)
}

// hasDamagedImage reports whether a lost volume still has a file on some node, for example one that is too short.
func (s survey) hasDamagedImage(v stored) bool {
	return slices.ContainsFunc(v.records().Spec().Copies, func(c copies.Copy) bool {
		report, _ := s.Report(c.Node)
		return c.Failed && s.Exists(c.Node) && !slices.Contains(report.Missing, v.name)
	})
}
