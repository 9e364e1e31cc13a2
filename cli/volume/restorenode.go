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
)

// lostClaim is a claim whose data was on a lost node.
type lostClaim struct {
	*corev1.PersistentVolumeClaim
	// source describes the backup to restore. If it is empty, manualStep says what to do instead.
	source, manualStep string
}

func (l lostClaim) String() string { return l.Namespace + "/" + l.Name }

// RestoreNode restores the claims whose only data was on a deleted Node. The new volumes go to the node target, or are spread over
// the nodes if that is empty. It continues after a failure, and can be repeated.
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
	targets := []string{target}
	if target == "" {
		targets = disks.openNodes()
	}
	if len(targets) == 0 {
		return errors.New("no node is available for the new volumes; see kubectl get nodes, or choose one with --node")
	}

	var errs []error
	var restores []Restore
	plan := "This gives each of these PVCs a new volume. Whatever was written after its backup is lost."
	for _, claim := range lost {
		if claim.source == "" {
			errs = append(errs, fmt.Errorf("PVC %s is not restored: %s", claim, claim.manualStep))
			continue
		}
		restore := Restore{Namespace: claim.Namespace, Claim: claim.Name}
		restore.Confirm = func(string) error { return nil }
		restores = append(restores, restore)
	}
	if len(restores)+len(interrupted) == 0 {
		return errors.Join(errs...)
	}
	spread(restores, targets)
	restorable := slices.DeleteFunc(lost, func(claim lostClaim) bool { return claim.source == "" })
	for i, claim := range restorable {
		plan += fmt.Sprintf("\n  %s on node %s, from %s", claim, restores[i].Node, claim.source)
	}
	for _, next := range interrupted {
		plan += fmt.Sprintf("\n  %s/%s on node %s, which an interrupted restore has deleted", next.Namespace, next.Name,
			next.Annotations[selectednode.Annotation])
	}
	for _, err := range errs {
		plan += "\n" + err.Error()
	}
	if err := confirm(plan); err != nil {
		return err
	}
	for _, next := range interrupted {
		if err := c.resumeRestore(ctx, next); err != nil {
			errs = append(errs, fmt.Errorf("PVC %s/%s: %w", next.Namespace, next.Name, err))
			continue
		}
		c.notef("Restored and verified PVC %s/%s.", next.Namespace, next.Name)
	}
	for i, restore := range restores {
		if ctx.Err() != nil {
			return errors.New("interrupted; run the command again to restore the rest")
		}
		err := c.awaitPodsGone(ctx, restore, node)
		if err == nil {
			_, err = c.Restore(ctx, restore)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("PVC %s: %w", restorable[i], err))
			continue
		}
		c.notef("Restored and verified PVC %s.", restorable[i])
	}
	return errors.Join(errs...)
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

// resumeRestore creates a claim that an interrupted restore has saved, and waits for its data.
func (c Cluster) resumeRestore(ctx context.Context, next *corev1.PersistentVolumeClaim) error {
	err := await(ctx, stepTimeout, func(ctx context.Context) error {
		old, err := c.findClaim(ctx, next.Namespace, next.Name)
		if old != nil && old.DeletionTimestamp != nil {
			return fmt.Errorf("its deletion has not finished; see holt why -n %s pvc/%s", next.Namespace, next.Name)
		}
		return err
	})
	if err != nil {
		return err
	}
	claim, err := c.claimToFill(ctx, next.Namespace, next.Name)
	if err != nil {
		return err
	}
	request, _ := volumebackup.RestoreOf(next)
	return c.awaitRestore(ctx, claim, holtapi.VolumeBackup{ID: request.Backup, Volume: request.Volume})
}

// awaitPodsGone waits until the cluster has removed a claim's pods from a deleted Node, which takes a while.
func (c Cluster) awaitPodsGone(ctx context.Context, restore Restore, node string) error {
	return await(ctx, stepTimeout, func(ctx context.Context) error {
		users, err := c.podsOf(ctx, restore.Namespace, restore.Claim)
		for _, pod := range users {
			if pod.Spec.NodeName == node {
				return fmt.Errorf("pod %s is still on node %s; see holt why pod/%[1]s -n %[3]s", pod.Name, node, pod.Namespace)
			}
		}
		return err
	})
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
		isDump := volumebackup.NewestOf(claim).Dump
		if best.Kind == volumedata.BackedUp && best.Command == verdict.Command && !isDump {
			entry.source = best.Description
		}
		lost = append(lost, entry)
	}
	slices.SortFunc(lost, func(a, b lostClaim) int { return cmp.Compare(a.String(), b.String()) })
	return lost, nil
}

// spread gives the namespaces their nodes in turn. The volumes of one namespace stay together, because a pod may need several of
// them, and they have shared a node so far.
func spread(restores []Restore, nodes []string) {
	turn := 0
	for i := range restores {
		if i > 0 && restores[i].Namespace != restores[i-1].Namespace {
			turn++
		}
		restores[i].Node = nodes[turn%len(nodes)]
	}
}

// openNodes returns the Ready nodes that accept any pod, in alphabetical order.
func (s survey) openNodes() (names []string) {
	keepsPodsAway := func(taint corev1.Taint) bool { return taint.Effect != corev1.TaintEffectPreferNoSchedule }
	for name, node := range s.nodes {
		if s.Ready(name) && !node.Spec.Unschedulable && !slices.ContainsFunc(node.Spec.Taints, keepsPodsAway) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
