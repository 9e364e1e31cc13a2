package volume

import (
	"context"
	"slices"

	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
)

// Erasure is the data that the trash has of a deleted namespace's volumes.
type Erasure struct {
	cluster Cluster
	disks   survey
	doomed  []volumedata.Found
}

// PlanErasure finds the data of a deleted namespace's volumes in the trash, and says what else of that namespace stays. It goes by
// the names of the volumes, because other data with the namespace's name may belong to another namespace of that name.
func (c Cluster) PlanErasure(ctx context.Context, namespace string, names []string) (Erasure, error) {
	disks, err := c.survey(ctx)
	if err != nil {
		return Erasure{}, err
	}
	var doomed []volumedata.Found
	for _, f := range disks.trash("", "") {
		if slices.Contains(names, f.Volume) {
			doomed = append(doomed, f)
		} else if f.Namespace == namespace {
			c.notef("Keeping %s, which the namespace did not have when it was deleted. To erase it, run: holt volume trash empty %s",
				describeData(f), f.Volume)
		}
	}
	doomed, err = c.withoutNeeded(ctx, doomed)
	if err != nil {
		return Erasure{}, err
	}
	all, err := c.storedOn(ctx, "")
	if err != nil {
		return Erasure{}, err
	}
	for _, v := range all {
		if slices.Contains(names, v.name) {
			c.notef("Volume %s still exists, so its data stays. It may be retained, in use again, or on its way to the trash; see holt volume list.", v.name)
		}
	}
	return Erasure{cluster: c, disks: disks, doomed: doomed}, nil
}

// Describe returns a line for each piece of data.
func (e Erasure) Describe() (lines []string) {
	for _, f := range e.doomed {
		lines = append(lines, "volume "+describeData(f))
	}
	return lines
}

// Run erases the data. It continues after a failure, and returns all errors.
func (e Erasure) Run(ctx context.Context) error {
	if len(e.doomed) == 0 {
		e.cluster.noteIncompleteReports(e.disks)
		return nil
	}
	return e.cluster.erase(ctx, e.disks, e.doomed)
}
