package volumes

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	"github.com/holt-project/holt/server/objects/savednamespace"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const (
	// maxGroupsPerPoint is how many backups of one point run at once. Those of a scheduled point also need a slot.
	maxGroupsPerPoint = 5
	// maxObjectUploads is how many restics the leader runs at once for the objects of points.
	maxObjectUploads = 2
)

// pointRequest asks for a recovery point.
type pointRequest struct {
	namespace string
	// reason is empty for a scheduled point.
	reason string
	// ifChanged skips a namespace without volumes to back up, if its last point has the same objects or there is nothing to save.
	ifChanged bool
	progress  progressFunc
}

// pointResult is the outcome of a pointRequest. The point has no ID if none was needed, and there is no earlier one.
type pointResult struct {
	point catalog.Point
	// failures has the errors of the volumes' backups, by claim.
	failures map[string]error
}

// takePoint saves a namespace. A volume that fails only makes the point incomplete. The volumes are backed up even if the objects
// or the images fail.
func (t *term) takePoint(ctx context.Context, request pointRequest) (pointResult, error) {
	release, err := t.turns.take(ctx, "point/"+request.namespace)
	if err != nil {
		return pointResult{}, err
	}
	defer release()
	if err := t.Linearize(ctx); err != nil {
		return pointResult{}, fmt.Errorf("read the latest state: %w", err)
	}
	// The objects are read before any volume is captured. In the other order, they could say that a migration is done which the
	// data lacks.
	v := t.State.View()
	if err := checkTakesPoints(v, request.namespace); err != nil {
		return pointResult{}, err
	}
	saved, err := savednamespace.Capture(v, t.Kinds, request.namespace, time.Now())
	if err != nil {
		return pointResult{}, err
	}
	contents := t.store.Catalog.Contents()
	point, groups := planPoint(v, contents, saved)
	point.Reason = request.reason
	if request.ifChanged && len(groups) == 0 {
		last, exists := basePoint(contents, point.NamespaceUID)
		isUnchanged := exists && last.Fingerprint == point.Fingerprint && !last.Taken.After(point.Taken)
		isIntact := contents.Repositories[last.Repository].Damage == ""
		if isUnchanged && isIntact || !exists && savednamespace.IsBlank(saved) {
			return pointResult{point: last}, nil
		}
	}

	var objectsErr, imagesErr error
	var saving sync.WaitGroup
	saving.Go(func() {
		// The point is listed first, because that keeps its blobs from being pruned.
		objectsErr = t.storeObjects(ctx, &point, saved)
		if objectsErr == nil && len(point.Blobs) > 0 {
			imagesErr = t.SaveImages(ctx, string(point.NamespaceUID), point.Blobs)
		}
	})
	backups, failures := t.backUpGroups(ctx, groups, request)
	saving.Wait()
	if objectsErr != nil {
		return pointResult{}, fmt.Errorf("save the objects of the namespace %s: %w", request.namespace, objectsErr)
	}
	err = t.store.Catalog.UpdatePoint(t.ctx, point.ID, func(p *catalog.Point) {
		p.Finished = imagesErr == nil && ctx.Err() == nil
		for i, claim := range p.Claims {
			if err, failed := failures[claim.Name]; failed {
				p.Claims[i].Missing = failureOf(err).message
			}
		}
		for _, backup := range backups {
			addBackup(p, backup)
		}
		point = *p
	})
	switch {
	case ctx.Err() != nil:
		return pointResult{}, context.Cause(ctx)
	case err != nil:
		return pointResult{}, err
	case imagesErr != nil:
		return pointResult{}, fmt.Errorf("back up the pushed images of the namespace %s: %w", request.namespace, imagesErr)
	}
	return pointResult{point: point, failures: failures}, nil
}

// checkTakesPoints explains why a namespace gets no points.
func checkTakesPoints(v fsm.View, name string) error {
	namespace := namespaceIn(v, name)
	unfinished := savednamespace.HalfRestored(v, name)
	switch {
	case namespace == nil:
		return fmt.Errorf("the namespace %s does not exist; see kubectl get namespaces", name)
	case namespace.DeletionTimestamp != nil:
		return fmt.Errorf("the namespace %s is being deleted, so some of its objects may be gone already", name)
	case unfinished != nil:
		return fmt.Errorf("the namespace %s %s; %s: %s", name, unfinished.Cause, unfinished.Next, unfinished.Command)
	case volumebackup.IsSystemNamespace(name):
		return fmt.Errorf("the namespace %s is backed up with the cluster's state, and has no recovery points; run: holt volume backup --all -n %[1]s", name)
	}
	return nil
}

// planPoint returns a point that has no backups yet, and the groups that it needs.
func planPoint(v fsm.View, contents *catalog.Contents, saved holtapi.SavedNamespace) (catalog.Point, []group) {
	namespace := saved.Namespace.Name
	point := catalog.Point{ID: catalog.NewID(), Taken: saved.Taken, Namespace: namespace, NamespaceUID: saved.Namespace.UID,
		Objects: len(saved.Objects), Fingerprint: fingerprint(saved), Blobs: savednamespace.Blobs(v, namespace)}
	var groups []group
	grouped := map[types.UID]bool{}
	for claim := range claimsIn(v, namespace) {
		point.Claims = append(point.Claims, planClaim(v, claim))
		first, included := includedTarget(v, claim)
		if !included || grouped[claim.UID] {
			continue
		}
		members := groupOf(v, contents, first)
		groups = append(groups, members)
		for _, member := range members {
			grouped[member.claim.UID] = true
		}
	}
	return point, groups
}

// planClaim returns a claim's part of a new point. A claim that has data which Holt could back up is never skipped.
func planClaim(v fsm.View, claim *corev1.PersistentVolumeClaim) catalog.PointClaim {
	planned := catalog.PointClaim{Name: claim.Name, UID: claim.UID, Missing: "its backup has not finished"}
	pv := volumeOf(v, claim)
	state, reason := volumebackup.Exclusion(claim, pv)
	switch {
	case volumebackup.IsRestoring(claim):
		planned.Missing = "the PVC was still being restored"
	case state != "":
		planned.Missing = reason
		planned.Skipped = state == volumebackup.Excluded || pv != nil && !volumeutil.IsBuiltIn(pv)
	}
	return planned
}

// addBackup gives the backup to those claims of a point that it has.
func addBackup(point *catalog.Point, backup catalog.Backup) {
	for _, volume := range backup.Volumes {
		at := slices.IndexFunc(point.Claims, func(c catalog.PointClaim) bool { return c.UID == volume.ClaimUID })
		if at >= 0 {
			point.Claims[at] = catalog.PointClaim{Name: volume.Claim, UID: volume.ClaimUID, Volume: volume.Name, Backup: backup.ID}
		}
	}
}

// backUpGroups backs up the volumes of a point, and returns the errors by claim.
func (t *term) backUpGroups(ctx context.Context, groups []group, request pointRequest) (backups []catalog.Backup, failures map[string]error) {
	failures = map[string]error{}
	var mu sync.Mutex // guards the results and total
	total := volumebackup.Progress{Step: "backing up"}
	request.progress(total)
	var running sync.WaitGroup
	room := make(chan struct{}, maxGroupsPerPoint)
	for _, members := range groups {
		room <- struct{}{}
		running.Go(func() {
			defer func() { <-room }()
			var last volumebackup.Progress
			backup, err := t.backUpForPoint(ctx, members, request.reason != "", func(p volumebackup.Progress) {
				mu.Lock()
				defer mu.Unlock()
				total.Done += p.Done - last.Done
				total.Total += p.Total - last.Total
				last = p
				request.progress(total)
			})
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				backups = append(backups, backup)
				return
			}
			for _, member := range members {
				failures[member.claim.Name] = err
			}
		})
	}
	running.Wait()
	return backups, failures
}

// backUpForPoint takes no slot for a user, who would otherwise wait for the scheduled backups of other namespaces.
func (t *term) backUpForPoint(ctx context.Context, members group, onDemand bool, progress progressFunc) (catalog.Backup, error) {
	takeTurn := t.turns.take
	if !onDemand {
		takeTurn = t.turns.takeScheduled
		release, err := t.slots.take(ctx, members.node(), members[0].claim.Namespace)
		if err != nil {
			return catalog.Backup{}, err
		}
		defer release()
	}
	release, err := takeTurn(ctx, members.volumes()...)
	if err != nil {
		return catalog.Backup{}, err
	}
	defer release()
	current, err := t.currentGroup(members)
	if err != nil {
		return catalog.Backup{}, err
	}
	return t.backUp(ctx, current, onDemand, progress)
}

// completePoint gives a backup to the namespace's last scheduled point, if that lacks one of its claims. So a volume that has
// failed is repeated alone. A point that a user has asked for stays as it is, because it stands for the time before a change.
func (t *term) completePoint(backup catalog.Backup, began time.Time) error {
	contents := t.store.Catalog.Contents()
	point, exists := basePoint(contents, backup.NamespaceUID)
	if !exists || point.Reason != "" || began.Before(point.Taken) {
		return nil
	}
	isLacking := func(claim catalog.PointClaim) bool {
		return contents.Lacks(claim) && slices.ContainsFunc(backup.Volumes, func(v catalog.Volume) bool { return v.ClaimUID == claim.UID })
	}
	if !slices.ContainsFunc(point.Claims, isLacking) {
		return nil
	}
	return t.store.Catalog.UpdatePoint(t.ctx, point.ID, func(p *catalog.Point) { addBackup(p, backup) })
}
