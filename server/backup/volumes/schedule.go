package volumes

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	"github.com/holt-project/holt/server/objects/features"
	"github.com/holt-project/holt/server/objects/savednamespace"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// maxPoints is how many scheduled points are taken at once, not counting the long ones. It is more than maxBackups, so that a few
// namespaces with many volumes do not hold up the others.
const maxPoints = 4 * maxBackups

// pointState is what the leader remembers about the points of a namespace. It is guarded by term.mu.
type pointState struct {
	namespace string
	// active counts the points that are running or waiting for each other, and began is when the last of them was started.
	active int
	began  time.Time
	// checked is when the last attempt began, if that has succeeded. It may have found that nothing had changed.
	checked time.Time
	failure failure
}

// duePoint is a namespace whose next point has been due since a time.
type duePoint struct {
	namespace *corev1.Namespace
	since     time.Time
}

// startBackups starts the points that are due, the longest overdue first, and the backups that are due outside a point.
func (t *term) startBackups(ctx context.Context, v fsm.View) {
	t.slots.grant()
	t.mu.Lock()
	defer t.mu.Unlock()
	// Contents from before the lock could lack a point that has just finished, which would then be taken again.
	contents := t.store.Catalog.Contents()
	now := time.Now()
	var due []duePoint
	for o := range v.List("namespaces", "") {
		namespace := o.Value.(*corev1.Namespace)
		if state := t.points[namespace.UID]; state != nil && state.active > 0 {
			continue
		}
		pointAt, alone := t.planNamespace(v, contents, namespace, now)
		if !pointAt.After(now) {
			due = append(due, duePoint{namespace, pointAt})
			continue
		}
		for _, claim := range alone {
			t.startAlone(ctx, claim)
		}
	}

	maps.DeleteFunc(t.points, func(uid types.UID, s *pointState) bool { return s.active == 0 && namespaceUID(v, s.namespace) != uid })
	room := maxPoints
	for _, state := range t.points {
		if state.active > 0 && now.Sub(state.began) < longBackup {
			room--
		}
	}
	slices.SortStableFunc(due, func(a, b duePoint) int { return a.since.Compare(b.since) })
	for _, next := range due[:min(len(due), max(room, 0))] {
		finish := t.beginPoint(next.namespace)
		t.workers.Go(func() {
			_, err := t.takePoint(ctx, pointRequest{namespace: next.namespace.Name, ifChanged: true, progress: func(volumebackup.Progress) {}})
			finish(ctx, err)
		})
	}
}

// intervalOf returns the time between a namespace's points, or zero if it has turned them off. The namespace may be nil. If its
// annotation is invalid, the error comes with the cluster's interval.
func (t *term) intervalOf(v fsm.View, namespace *corev1.Namespace) (time.Duration, error) {
	if namespace == nil || namespace.Annotations[volumebackup.IntervalAnnotation] == "" || !features.Known(v, features.RecoveryPoints) {
		return t.Interval, nil
	}
	return t.Policy.IntervalFor(namespace.Annotations[volumebackup.IntervalAnnotation], t.Interval)
}

// planNamespace returns when a namespace's next point is due, and the claims that cannot wait for it. It must be called with mu held.
func (t *term) planNamespace(v fsm.View, contents *catalog.Contents, namespace *corev1.Namespace, now time.Time) (pointAt time.Time, alone []target) {
	never := now.Add(volumebackup.Week)
	interval, _ := t.intervalOf(v, namespace) // publish reports it
	if interval == 0 {
		return never, nil
	}
	base, hasBase := basePoint(contents, namespace.UID)
	planned := map[types.UID]catalog.PointClaim{}
	for _, claim := range base.Claims {
		planned[claim.UID] = claim
	}
	soon := volumebackup.FirstDelay(interval)
	isOutdated := hasBase && !contents.UndoneAt(base, savednamespace.RewindsOf(v)).IsZero()
	var hasVolumes bool
	for claim := range claimsIn(v, namespace.Name) {
		candidate, included := includedTarget(v, claim)
		// A restore that has just released its claim still has an entry in failures, which would make a backup due at once.
		if !included || t.restores[claim.UID] != nil {
			continue
		}
		hasVolumes = true
		inBase, isListed := planned[claim.UID]
		isDue := !t.nextAttempt(candidate, contents, inBase, interval, now).After(now)
		if isDue {
			alone = append(alone, candidate)
		}
		// A point backs up all claims. Right after a user has saved or restored one, that would displace the newest backups, which
		// the user may be about to restore.
		settled := now.Add(-soon)
		restored := volumebackup.LastRestore(claim).Finished
		if restored.After(settled) {
			continue
		}
		last, hasBackup := contents.LastGood(candidate.pv.Name)
		isNew := (!isListed || inBase.Skipped) && (isDue || hasBackup && last.Backup.Taken.Before(settled))
		isOutdated = isOutdated || isNew || hasBase && restored.After(base.Taken)
	}
	isPartial := namespace.DeletionTimestamp != nil || savednamespace.HalfRestored(v, namespace.Name) != nil
	if !features.Known(v, features.RecoveryPoints) || isPartial || volumebackup.IsSystemNamespace(namespace.Name) {
		return never, alone
	}

	var state pointState
	if remembered := t.points[namespace.UID]; remembered != nil {
		state = *remembered
	}
	switch {
	case !hasBase && isOutdated, base.Taken.After(now.Add(clockStep)): // in the second case, the clock was set back
	case !hasBase && hasVolumes:
		return never, alone // the first point comes with the first backup of a volume
	case !hasBase:
		pointAt = namespace.CreationTimestamp.Add(soon)
	case contents.Repositories[base.Repository].Damage != "":
		pointAt = base.Taken.Add(min(interval, damageRetries.After(damagedObjectsInARow(contents, namespace.UID)-1)))
	case isOutdated || cannotBeCompleted(v, contents, base):
		pointAt = base.Taken.Add(soon)
	default:
		pointAt = base.Taken.Add(interval)
	}
	if !hasVolumes && state.checked.After(base.Taken) {
		// The last attempt has found nothing to save.
		pause := interval
		if !hasBase {
			pause = soon
		}
		pointAt = state.checked.Add(pause)
	}
	if state.failure.retry.After(pointAt) {
		pointAt = state.failure.retry
	}
	return pointAt, alone
}

// basePoint returns the point from which a namespace's schedule counts. An incomplete one counts only if it was scheduled, because
// no other is completed later.
func basePoint(contents *catalog.Contents, namespace types.UID) (catalog.Point, bool) {
	for _, point := range contents.PointsOf(namespace) {
		if point.Finished && point.Reason == "" || wasComplete(point) {
			return point, true
		}
	}
	return catalog.Point{}, false
}

// wasComplete disregards what has happened to the point's backups since they were taken.
func wasComplete(point catalog.Point) bool {
	return point.Finished && !slices.ContainsFunc(point.Claims, func(c catalog.PointClaim) bool { return c.Backup == "" && !c.Skipped })
}

// cannotBeCompleted reports whether a point lacks a claim that no later backup will add, so that only a new point can be complete.
func cannotBeCompleted(v fsm.View, contents *catalog.Contents, point catalog.Point) bool {
	return slices.ContainsFunc(point.Claims, func(lacking catalog.PointClaim) bool {
		if !contents.Lacks(lacking) {
			return false
		}
		claim := volumeutil.Claim(v, point.Namespace, lacking.Name)
		return point.Reason != "" || claim == nil || claim.UID != lacking.UID || planClaim(v, claim).Skipped
	})
}

func damagedObjectsInARow(contents *catalog.Contents, namespace types.UID) int {
	var entries []catalog.Entry
	for _, point := range contents.PointsOf(namespace) {
		entries = append(entries, contents.ObjectsEntry(point))
	}
	return damagedInARow(entries)
}

// nextAttempt returns when a target needs a backup, even if no point is taken. inBase is its part of the namespace's last point, if
// any. It must be called with mu held.
func (t *term) nextAttempt(of target, contents *catalog.Contents, inBase catalog.PointClaim, interval time.Duration, now time.Time) time.Time {
	if last, failed := t.failures[goalOf(of.claim)]; failed {
		return last.retry
	}
	if inBase.UID != "" && inBase.Backup == "" && !inBase.Skipped {
		return time.Time{} // the point is waiting for this claim
	}
	return of.dueAt(contents, interval, now)
}

// beginPoint keeps the schedule away from a namespace until finish is called with the outcome. It must be called with mu held.
func (t *term) beginPoint(namespace *corev1.Namespace) (finish func(context.Context, error)) {
	state := t.points[namespace.UID]
	if state == nil {
		state = &pointState{namespace: namespace.Name}
		t.points[namespace.UID] = state
	}
	began := time.Now()
	state.active++
	state.began = began
	return func(ctx context.Context, err error) {
		t.mu.Lock()
		defer t.mu.Unlock()
		state.active--
		switch {
		case err == nil:
			state.failure = failure{}
			state.checked = began
		case ctx.Err() == nil:
			t.Log.Warn("cannot take a recovery point; will retry", "namespace", namespace.Name, "error", err)
			// Each attempt backs up all volumes again.
			interval, _ := t.intervalOf(t.State.View(), namespace)
			state.failure = state.failure.next(err, withinInterval(costlyRetries, interval))
		}
	}
}

// startAlone backs up a claim and its group outside a point. It must be called with mu held.
func (t *term) startAlone(ctx context.Context, due target) {
	if t.queued[due.claim.UID] {
		return
	}
	t.queued[due.claim.UID] = true
	t.workers.Go(func() {
		t.backUpAlone(ctx, due)
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.queued, due.claim.UID)
	})
}

// backUpAlone gives up if the volumes are busy. The next pass then finds the claim again.
func (t *term) backUpAlone(ctx context.Context, due target) {
	releaseSlot, err := t.slots.take(ctx, due.node, due.claim.Namespace)
	if err != nil {
		return
	}
	defer releaseSlot()
	members, err := t.groupFor(due.claim.Namespace, due.claim.Name)
	if err != nil {
		return
	}
	release, holder := t.turns.tryTake(nil, members.volumes()...)
	if holder != nil {
		return
	}
	defer release()
	if t.isStillDue(due) {
		_, _ = t.backUp(ctx, members, false, func(volumebackup.Progress) {}) // backUp records the outcome
	}
}

// isStillDue is false if another backup of the target has ended while it was waiting, or a point is going to take one.
func (t *term) isStillDue(due target) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	v := t.State.View()
	namespace := namespaceIn(v, due.claim.Namespace)
	if namespace == nil || t.locationErr != nil {
		return false
	}
	if state := t.points[namespace.UID]; state != nil && state.active > 0 {
		return false
	}
	contents := t.store.Catalog.Contents()
	base, _ := basePoint(contents, namespace.UID)
	var inBase catalog.PointClaim
	if at := slices.IndexFunc(base.Claims, func(c catalog.PointClaim) bool { return c.UID == due.claim.UID }); at >= 0 {
		inBase = base.Claims[at]
	}
	interval, _ := t.intervalOf(v, namespace)
	now := time.Now()
	return interval > 0 && !t.nextAttempt(due, contents, inBase, interval, now).After(now)
}

// describeSchedule adds to a claim's status what concerns its whole namespace. It must be called with mu held.
func (t *term) describeSchedule(v fsm.View, claim *corev1.PersistentVolumeClaim, status *volumebackup.Status) {
	namespace := namespaceIn(v, claim.Namespace)
	interval, err := t.intervalOf(v, namespace)
	status.Unscheduled = interval == 0
	if interval != t.Interval {
		status.Interval.Duration = interval
	}
	if namespace == nil || status.Warning != "" {
		return
	}
	if state := t.points[namespace.UID]; state != nil && state.failure.message != "" {
		status.Warning = "the last recovery point of the namespace has failed: " + state.failure.message
	} else if err != nil {
		status.Warning = err.Error()
	}
}

// pointProblem describes the failing points of the namespaces that have no claim for describeSchedule to report them in.
func (t *term) pointProblem(v fsm.View) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	messages := map[string]string{}
	for uid, state := range t.points {
		hasOwnProblem := state.failure.message != "" && state.failure.locationProblem == ""
		if !hasOwnProblem || namespaceUID(v, state.namespace) != uid {
			continue
		}
		namespace := namespaceIn(v, state.namespace)
		interval, _ := t.intervalOf(v, namespace)
		isRetried := interval > 0 && namespace.DeletionTimestamp == nil
		if isRetried && !hasIncludedClaim(v, state.namespace) {
			messages[state.namespace] = state.failure.message
		}
	}
	if len(messages) == 0 {
		return ""
	}
	first := slices.Min(slices.Collect(maps.Keys(messages)))
	others := ""
	if len(messages) > 1 {
		others = fmt.Sprintf(" (and of %d more)", len(messages)-1)
	}
	return fmt.Sprintf("the last recovery point of the namespace %s%s has failed: %s", first, others, messages[first])
}

func hasIncludedClaim(v fsm.View, namespace string) bool {
	for claim := range claimsIn(v, namespace) {
		if _, included := includedTarget(v, claim); included {
			return true
		}
	}
	return false
}
