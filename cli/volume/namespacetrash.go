package volume

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/holtapi"
)

// trashingTimeout leaves pods their default grace period, and the nodes time to move the data.
const trashingTimeout = time.Minute

// CommandsToBringBack returns the lines of a shell script that gives each PVC of a deleted namespace its best data. A comment says
// where that data is, and how old.
func (c Cluster) CommandsToBringBack(ctx context.Context, namespace string) (lines []string, err error) {
	disks, err := c.survey(ctx)
	if err != nil {
		return nil, err
	}
	all, err := c.storedOn(ctx, "")
	if err != nil {
		return nil, err
	}
	backedUp, err := c.Backups(ctx, namespace, "")
	if err != nil && !apierrors.IsConflict(err) { // a conflict means that the cluster has no backup location
		c.notef("Backups are not considered, because they cannot be listed: %v", err)
	}
	c.noteIncompleteReports(disks)

	names := sets.New(disks.ClaimsWithUnusedData(namespace)...)
	for _, v := range all {
		if v.pv != nil && v.pv.Spec.ClaimRef != nil && v.pv.Spec.ClaimRef.Namespace == namespace {
			names.Insert(v.pv.Spec.ClaimRef.Name)
		}
	}
	newest := map[string]holtapi.VolumeBackup{}
	for _, claim := range backedUp {
		if at := slices.IndexFunc(claim.Backups, func(b holtapi.VolumeBackup) bool { return !b.Damaged }); at >= 0 {
			names.Insert(claim.Name)
			newest[claim.Name] = claim.Backups[at]
		}
	}
	around := c.surroundings(ctx, all, nil)
	around.Backup = func(_, name string) volumedata.Backup {
		return volumedata.Backup{Taken: newest[name].Taken, Dump: newest[name].Dump, OfDeletedClaim: true}
	}
	for _, name := range sets.List(names) {
		best, exists := disks.In(around).Locate(namespace, name).Fallback()
		if !exists || best.Rejected {
			continue
		}
		command := best.Command
		if best.Kind == volumedata.BackedUp { // the new namespace gets a backup of its predecessor only by the ID
			command += " --backup " + newest[name].ID
		}
		isDump := best.Kind == volumedata.BackedUp && newest[name].Dump
		if isDump || command == "" {
			command = strings.TrimSuffix("# "+best.Step+": "+command, ": ")
		}
		lines = append(lines, fmt.Sprintf("# PVC %s: %s", name, best.Description), command)
	}
	return lines, nil
}

// Erasure is the data that the trash has of a deleted namespace's volumes.
type Erasure struct {
	cluster Cluster
	disks   survey
	doomed  []volumedata.Found
	// leaving names the volumes that have not reached the trash in time.
	leaving []string
}

// PlanErasure finds the data of a deleted namespace's volumes in the trash, and says what else of that namespace stays. It goes by
// the names of the volumes, because other data with the namespace's name may belong to another namespace of that name.
func (c Cluster) PlanErasure(ctx context.Context, namespace string, names []string) (Erasure, error) {
	leaving, err := c.awaitTrashed(ctx, names)
	if err != nil {
		return Erasure{}, err
	}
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
		if slices.Contains(names, v.name) && !slices.Contains(leaving, v.name) {
			c.notef("Volume %s is retained or in use again, so its data stays; see holt volume list.", v.name)
		}
	}
	return Erasure{cluster: c, disks: disks, doomed: doomed, leaving: leaving}, nil
}

// awaitTrashed waits for the volumes that are on their way to the trash, and returns those that have not arrived in time.
func (c Cluster) awaitTrashed(ctx context.Context, names []string) (leaving []string, err error) {
	errLeaving := errors.New("some volumes are still being deleted")
	hasNoted := false
	err = await(ctx, trashingTimeout, func(ctx context.Context) error {
		all, err := c.storedOn(ctx, "")
		if err != nil {
			return err
		}
		leaving = nil
		for _, v := range all {
			if slices.Contains(names, v.name) && c.isLeaving(ctx, v) {
				leaving = append(leaving, v.name)
			}
		}
		if len(leaving) == 0 {
			return nil
		}
		if !hasNoted {
			c.Note("Waiting until the namespace's volumes have reached the trash.")
			hasNoted = true
		}
		return errLeaving
	})
	if errors.Is(err, errLeaving) {
		return leaving, ctx.Err()
	}
	return leaving, err
}

// isLeaving reports whether a volume is being deleted, or will be as soon as its pods have stopped.
func (c Cluster) isLeaving(ctx context.Context, v stored) bool {
	if v.pv == nil {
		return true
	}
	ref := v.pv.Spec.ClaimRef
	if ref == nil || v.pv.Spec.PersistentVolumeReclaimPolicy != corev1.PersistentVolumeReclaimDelete {
		return false
	}
	var claim corev1.PersistentVolumeClaim
	var namespace corev1.Namespace
	if c.API.Get(ctx, claims, ref.Namespace, ref.Name, &claim) != nil || c.API.Get(ctx, namespaces, "", ref.Namespace, &namespace) != nil {
		return true // after any other error than NotFound, the next round looks again
	}
	return claim.UID != ref.UID || namespace.DeletionTimestamp != nil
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
	var errs []error
	for _, name := range e.leaving {
		errs = append(errs, fmt.Errorf("volume %s has not reached the trash, so it was not erased; see holt volume list", name))
	}
	if len(e.doomed) == 0 {
		e.cluster.noteIncompleteReports(e.disks)
	} else {
		errs = append(errs, e.cluster.erase(ctx, e.disks, e.doomed))
	}
	return errors.Join(errs...)
}
