package volume

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/selectednode"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/holtapi"
)

// This file has the steps that holt namespace restore takes for one claim.

// reportDelay is how long a node may take to report the data of a volume that has just been deleted.
const reportDelay = 5 * time.Second

// IsBuiltIn reports whether Holt stores the data of a volume.
func IsBuiltIn(pv *corev1.PersistentVolume) bool { return isLocal(pv) || hasRecord(pv) }

// Unbound returns a new claim with the name, the metadata and the requests of a saved one.
func Unbound(saved *corev1.PersistentVolumeClaim) *corev1.PersistentVolumeClaim {
	return successor(saved)
}

// IsBindingAnnotation reports whether a claim's annotation is about its present volume, and so must not come from another claim.
func IsBindingAnnotation(key string) bool { return describesBinding(key) }

// TrashedVolumes returns the names of the volumes that the nodes report in the trash. It is empty if those cannot be read.
func (c Cluster) TrashedVolumes(ctx context.Context) sets.Set[string] {
	names := sets.New[string]()
	disks, _ := c.survey(ctx) // after an error, it has no reports
	for _, f := range disks.trash("", "") {
		if !f.WasDiscarded() {
			names.Insert(f.Volume)
		}
	}
	return names
}

// CanAdopt reports whether the data of a saved built-in volume is still on the nodes, and free for a claim of its old name. It waits
// for a deletion that is under way. It fails if the data may be on a node that is silent.
func (c Cluster) CanAdopt(ctx context.Context, saved *corev1.PersistentVolume) (bool, error) {
	var v stored
	err := await(ctx, stepTimeout, func(ctx context.Context) (err error) {
		v, err = c.lookUp(ctx, saved.Name)
		if err != nil || !v.records().Exists() {
			return err
		}
		disks, err := c.survey(ctx)
		if err == nil && v.beingDeleted() && disks.Exists(v.node()) && !disks.Ready(v.node()) {
			return finalError{errSilentNode(saved.Name, v.node())}
		}
		if err == nil && v.beingDeleted() {
			return errBeingDeleted(saved.Name)
		}
		return err
	})
	if err != nil {
		return false, err
	}
	old := saved.Spec.ClaimRef
	if ref := v.claim(); ref != nil && (ref.Namespace != old.Namespace || ref.Name != old.Name) {
		return false, nil
	}
	errNoData := errors.New("no node reports the data")
	var disks survey
	err = await(ctx, reportDelay, func(ctx context.Context) error {
		latest, err := c.survey(ctx)
		if err != nil {
			return err
		}
		disks = latest
		if v.records().Exists() && !disks.Lost(v.records()) || len(disks.Unused(v.records())) > 0 {
			return nil
		}
		return errNoData
	})
	if !errors.Is(err, errNoData) {
		return err == nil, err
	}
	for name := range disks.nodes {
		mayHaveData := !isLocal(saved) || localvolume.NodeOf(saved) == name
		if mayHaveData && (!disks.Ready(name) || slices.Contains(disks.Silent(), name)) {
			return false, errSilentNode(saved.Name, name)
		}
	}
	return false, nil
}

func errSilentNode(volume, node string) error {
	return fmt.Errorf("the data of volume %s may be on node %s, which does not report its data; start that node, or if it is gone for good, run: "+
		"kubectl delete node %[2]s", volume, node)
}

// CreateFromBackup creates a claim that asks for a backup, and does not wait for its data. retain gives the new volume the reclaim
// policy Retain.
func (c Cluster) CreateFromBackup(ctx context.Context, claim *corev1.PersistentVolumeClaim, backup holtapi.VolumeBackup, retain bool) error {
	node, err := c.nodeForRestore(ctx, Restore{}, backup)
	if err != nil {
		return err
	}
	request := requestFor(backup)
	request.Retain = retain
	claim = claim.DeepCopy()
	maps.Copy(claim.Annotations, request.Annotations())
	claim.Annotations[selectednode.Annotation] = node
	if size := backup.Spec.Resources.Requests.Storage(); size.Cmp(*claim.Spec.Resources.Requests.Storage()) > 0 {
		claim.Spec.Resources.Requests = storage(size.Value())
	}
	created, err := c.createClaim(ctx, claim)
	if apierrors.IsAlreadyExists(err) {
		_, err = c.sameRestore(ctx, claim.Namespace, claim.Name, backup)
		return err
	}
	if err == nil && !volumebackup.IsRestoring(created) {
		return c.withdraw(ctx, created)
	}
	return err
}

// Fill returns once an existing claim has the data of a backup. Unless the claim has asked for that backup, it replaces the data.
func (c Cluster) Fill(ctx context.Context, claim *corev1.PersistentVolumeClaim, backup holtapi.VolumeBackup) error {
	if request, _ := volumebackup.RestoreOf(claim); request.Backup == backup.ID && request.Volume == backup.Volume {
		return c.awaitRestore(ctx, claim, backup)
	}
	return c.replaceData(ctx, Restore{Namespace: claim.Namespace, Claim: claim.Name}, claim, backup)
}
