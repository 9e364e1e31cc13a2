package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/volumes/selectednode"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
)

// lostClaim is a claim whose data was on a lost node.
type lostClaim struct {
	*corev1.PersistentVolumeClaim
	// source describes the backup to restore. If it is empty, manualStep says what to do instead.
	source, manualStep string
	// retain says that its volume had the reclaim policy Retain.
	retain bool
}

func (l lostClaim) String() string { return l.Namespace + "/" + l.Name }

// RestoreNode restores the claims whose only data was on a deleted Node. The new volumes go to the node target. If that is empty, each
// goes where its pod is scheduled, as in a full recovery. It continues after a failure, and can be repeated.
func (c Cluster) RestoreNode(ctx context.Context, node, target string, confirm Confirm) error {
	if err := c.CheckAllRights(ctx); err != nil {
		return err
	}
	disks, err := c.survey(ctx)
	if err != nil {
		return err
	}
	switch {
	case disks.Ready(node):
		return fmt.Errorf("node %s is Ready, so its volumes need no restore; to take them elsewhere, use holt volume move", node)
	case disks.Exists(node):
		return fmt.Errorf("node %s may come back with newer data than the backups have. If it is lost for good, make sure that "+
			"the machine is off, run kubectl delete node %[1]s, and then run this command again", node)
	}
	lost, err := c.lostClaims(ctx, disks, node)
	if err != nil {
		return err
	}
	interrupted, err := c.interruptedRestores(ctx)
	if err != nil {
		return err
	}
	if len(lost)+len(interrupted) == 0 {
		c.notef("No PVC has its only data on node %s. If restores are still running, holt volume backups -A shows them.", node)
		return nil
	}

	var errs []error
	var restorable []lostClaim
	plan := "This gives each of these PVCs a new volume on the node that its pod is scheduled to."
	if target != "" {
		plan = "This gives each of these PVCs a new volume on node " + target + "."
	}
	plan += " Whatever was written after its backup is lost."
	for _, claim := range lost {
		if claim.source == "" {
			errs = append(errs, fmt.Errorf("PVC %s is not restored: %s", claim, claim.manualStep))
			continue
		}
		restorable = append(restorable, claim)
		plan += fmt.Sprintf("\n  %s, from %s", claim, claim.source)
	}
	if len(restorable)+len(interrupted) == 0 {
		return errors.Join(errs...)
	}
	for _, next := range interrupted {
		plan += fmt.Sprintf("\n  %s/%s, which an interrupted restore has deleted", next.Namespace, next.Name)
	}
	for _, err := range errs {
		plan += "\n" + err.Error()
	}
	if err := confirm(plan); err != nil {
		return err
	}

	// All requests come before the first wait. The leader then works on several at once, and a pod with several lost claims cannot be
	// scheduled until all of them are replaced.
	var requested []requestedRestore
	for _, next := range interrupted {
		restore, err := c.resumeRestore(ctx, next)
		if err != nil {
			errs = append(errs, fmt.Errorf("PVC %s/%s: %w", next.Namespace, next.Name, err))
			continue
		}
		requested = append(requested, restore)
	}
	for _, claim := range restorable {
		restore, err := c.requestRestore(ctx, claim, node, target)
		if ctx.Err() != nil {
			return errors.New("interrupted; run the command again to restore the rest")
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("PVC %s: %w", claim, err))
			continue
		}
		requested = append(requested, restore)
	}
	return errors.Join(append(errs, c.awaitRestores(ctx, requested)...)...)
}

// awaitRestores waits for all restores except those that nothing is going to start yet.
func (c Cluster) awaitRestores(ctx context.Context, requested []requestedRestore) (errs []error) {
	for _, restore := range requested {
		claim := restore.claim
		name := claim.Namespace + "/" + claim.Name
		if claim.Annotations[selectednode.Annotation] == "" && c.hasNoPod(ctx, claim) {
			c.notef("PVC %s is restored as soon as a pod uses it, and its namespace's recovery points are incomplete until then. "+
				"To restore it now, run: holt volume restore %s -n %s --in-place --node NODE", name, claim.Name, claim.Namespace)
			continue
		}
		err := c.awaitRestore(ctx, claim, restore.backup)
		switch {
		case err == nil:
			c.notef("Restored and verified PVC %s.", name)
		case ctx.Err() != nil:
			return append(errs, errors.New("interrupted; the restores continue, and holt volume backups -A shows how far they are"))
		default:
			errs = append(errs, fmt.Errorf("PVC %s: %w", name, err))
		}
	}
	return errs
}

// requestedRestore is a new claim, and the backup that it has asked for.
type requestedRestore struct {
	claim  *corev1.PersistentVolumeClaim
	backup holtapi.VolumeBackup
}

// requestRestore replaces a claim with one that asks for its newest backup.
func (c Cluster) requestRestore(ctx context.Context, lost lostClaim, node, target string) (requestedRestore, error) {
	if err := c.awaitPodsGone(ctx, lost, node); err != nil {
		return requestedRestore{}, err
	}
	listed, backup, err := c.choose(ctx, lost.Namespace, lost.Name, Selection{})
	if err != nil {
		return requestedRestore{}, err
	}
	if backup.Dump {
		return requestedRestore{}, dumpError(listed, backup)
	}
	c.notef("PVC %s gets backup %s, which was taken at %s.", lost, backup.ID, formatTime(backup.Taken))
	c.noteNamesake(listed, backup)
	request := requestFor(backup)
	request.Retain = lost.retain
	refill := Import{Node: target, Overwrite: true, annotations: request.Annotations(), followsPod: true}
	claim, err := c.replaceIfLost(ctx, lost.PersistentVolumeClaim, &refill)
	if err == nil && claim.UID == lost.UID {
		err = errors.New("its data has come back, so it was left alone; see holt volume list")
	}
	return requestedRestore{claim, backup}, err
}

// interruptedRestores returns the claims that a killed restore has deleted and not created again. Nothing else leads to them, because
// their volumes have been deleted along with them. It forgets the saved claims that exist again, or a later deletion would be undone.
func (c Cluster) interruptedRestores(ctx context.Context) (interrupted []*corev1.PersistentVolumeClaim, err error) {
	all, err := list[corev1.Namespace](ctx, c.API, namespaces, "", "")
	if err != nil {
		return nil, err
	}
	for _, namespace := range all {
		for _, next := range volumedata.NextClaims(&namespace) {
			if namespace.DeletionTimestamp != nil || !volumebackup.IsRestoring(next) {
				continue
			}
			live, err := c.findClaim(ctx, next.Namespace, next.Name)
			if err != nil {
				return nil, err
			}
			request, _ := volumebackup.RestoreOf(next)
			switch {
			case live == nil || live.DeletionTimestamp != nil:
				interrupted = append(interrupted, next)
			case volumebackup.IsRestoring(live) || volumebackup.LastRestore(live).Backup == request.Backup:
				if err := c.forgetNextClaim(ctx, next.Namespace, next.Name); err != nil {
					return nil, err
				}
			}
		}
	}
	return interrupted, nil
}

// resumeRestore creates a claim that an interrupted restore has saved.
func (c Cluster) resumeRestore(ctx context.Context, next *corev1.PersistentVolumeClaim) (requestedRestore, error) {
	err := await(ctx, stepTimeout, func(ctx context.Context) error {
		old, err := c.findClaim(ctx, next.Namespace, next.Name)
		if old != nil && old.DeletionTimestamp != nil {
			return fmt.Errorf("its deletion has not finished; see holt why -n %s pvc/%s", next.Namespace, next.Name)
		}
		return err
	})
	if err != nil {
		return requestedRestore{}, err
	}
	claim, err := c.claimToFill(ctx, next.Namespace, next.Name)
	request, _ := volumebackup.RestoreOf(next)
	return requestedRestore{claim, holtapi.VolumeBackup{ID: request.Backup, Volume: request.Volume}}, err
}

// awaitPodsGone waits until the cluster has removed a claim's pods from a deleted Node, which takes a while.
func (c Cluster) awaitPodsGone(ctx context.Context, claim lostClaim, node string) error {
	return await(ctx, stepTimeout, func(ctx context.Context) error {
		users, err := c.podsOf(ctx, claim.Namespace, claim.Name)
		for _, pod := range users {
			if pod.Spec.NodeName == node {
				return fmt.Errorf("pod %s is still on node %s; see holt why pod/%[1]s -n %[3]s", pod.Name, node, pod.Namespace)
			}
		}
		return err
	})
}

// hasNoPod reports true only if it is known that no pod is waiting for the claim or using it.
func (c Cluster) hasNoPod(ctx context.Context, claim *corev1.PersistentVolumeClaim) bool {
	all, err := list[corev1.Pod](ctx, c.API, pods, claim.Namespace, "")
	usesClaim := func(pod corev1.Pod) bool { return slices.Contains(podrules.VolumeClaims(&pod), claim.Name) }
	return err == nil && !slices.ContainsFunc(all, usesClaim)
}

// lostClaims returns the claims that have lost their data with a node, in the order of their names.
func (c Cluster) lostClaims(ctx context.Context, disks survey, node string) (lost []lostClaim, err error) {
	all, err := c.storedOn(ctx, "")
	if err != nil {
		return nil, err
	}
	claims := c.claimsByName(ctx)
	if claims == nil {
		return nil, errors.New("cannot list the PVCs; run the command again")
	}
	disks.Disks = disks.In(c.surroundings(ctx, all, claims))
	for _, v := range all {
		claim := claims.of(v.claim())
		if claim == nil || claim.Spec.VolumeName != v.name || claim.DeletionTimestamp != nil || !v.isOn(node) || !disks.Lost(v.records()) {
			continue
		}
		verdict := disks.Health(v.records())
		best, _ := disks.Locate(claim.Namespace, claim.Name).Fallback()
		entry := lostClaim{PersistentVolumeClaim: claim, manualStep: nextStep(verdict.Next, verdict.Command)}
		entry.retain = v.pv != nil && v.pv.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimRetain
		isDump := volumebackup.NewestOf(claim).Dump
		if best.Kind == volumedata.BackedUp && best.Command == verdict.Command && !isDump {
			entry.source = best.Description
		}
		lost = append(lost, entry)
	}
	slices.SortFunc(lost, func(a, b lostClaim) int { return cmp.Compare(a.String(), b.String()) })
	return lost, nil
}
