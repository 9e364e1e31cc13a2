package volumes

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
)

// maxOnDemand is how many of a namespace's recent points are kept among those that users have asked for. Of the others, the last
// in each hour is kept, because they have taken the place of scheduled points.
const maxOnDemand = 20

// ownersIn maps the UID of each namespace, and those that it continues, to its own UID.
func ownersIn(v fsm.View, contents *catalog.Contents) map[types.UID]types.UID {
	owners := map[types.UID]types.UID{}
	for o := range v.List("namespaces", "") {
		uid := o.Value.(*corev1.Namespace).UID
		owners[uid] = uid
		for _, earlier := range contents.Lineages[uid].Continues {
			owners[earlier] = uid
		}
	}
	return owners
}

// expiredPoints returns the points that the policy no longer keeps. owners is the result of ownersIn.
func (r retention) expiredPoints(contents *catalog.Contents, owners map[types.UID]types.UID) (expired []catalog.Point) {
	histories := map[types.UID][]catalog.Point{}
	for _, point := range contents.Points {
		owner, exists := owners[point.NamespaceUID]
		if !exists {
			owner = point.NamespaceUID
		}
		histories[owner] = append(histories[owner], point)
	}
	for owner, history := range histories {
		slices.SortFunc(history, catalog.NewestPointFirst)
		kept := r.keptPoints(contents, history, owners[owner] != "")
		expired = append(expired, slices.DeleteFunc(history, func(p catalog.Point) bool { return kept[p.ID] })...)
	}
	return expired
}

// keptPoints is like kept, for the points of one namespace. The newest one may still be running.
func (r retention) keptPoints(contents *catalog.Contents, newestFirst []catalog.Point, inUse bool) map[string]bool {
	kept := map[string]bool{newestFirst[0].ID: true}
	complete := slices.DeleteFunc(slices.Clone(newestFirst), func(p catalog.Point) bool { return !contents.IsComplete(p) })
	if len(complete) > 0 {
		kept[complete[0].ID] = true
	}
	if at := slices.IndexFunc(complete, func(p catalog.Point) bool { return p.Undone.IsZero() }); at >= 0 {
		kept[complete[at].ID] = true // a recovery would choose it
	}
	for _, state := range r.states {
		if at := slices.IndexFunc(complete, func(p catalog.Point) bool { return !p.Taken.After(state) }); at >= 0 {
			kept[complete[at].ID] = true
		}
	}

	latest := slices.MinFunc([]time.Time{newestFirst[0].Taken, r.now}, time.Time.Compare)
	days := periods{length: volumebackup.Day, left: r.policy.KeepDaily}
	weeks := periods{length: volumebackup.Week, left: r.policy.KeepWeekly}
	hours := periods{length: time.Hour, left: math.MaxInt}
	onDemand := 0
	seenComplete := false
	for _, point := range newestFirst {
		isRecent := latest.Sub(point.Taken) < r.policy.KeepAll
		if point.Reason != "" {
			onDemand++
			isLastOfHour := wasComplete(point) && hours.begins(point.Taken)
			isRecent = isRecent && (onDemand <= maxOnDemand || isLastOfHour)
		}
		// While a volume keeps failing, incomplete points are all that there is.
		standsForPeriod := wasComplete(point) || point.Finished && !seenComplete
		seenComplete = seenComplete || wasComplete(point)
		isLastOfDay := standsForPeriod && days.begins(point.Taken)
		isLastOfWeek := standsForPeriod && weeks.begins(point.Taken)
		if (isRecent || isLastOfDay || isLastOfWeek) && (inUse || r.now.Sub(point.Taken) <= r.policy.Longest()) {
			kept[point.ID] = true
		}
	}
	return kept
}

// expirePoints takes the expired points off the list, and pins the backups of the others in r.
func (t *term) expirePoints(ctx context.Context, v fsm.View, r retention) error {
	contents := t.store.Catalog.Contents()
	needed := pointsBeingRestored(v, contents)
	for _, point := range r.expiredPoints(contents, ownersIn(v, contents)) {
		if needed[point.ID] {
			continue
		}
		if err := t.noteExpired(ctx, point.Repository, point.Snapshot); err != nil {
			return err
		}
		if err := t.store.Catalog.RemovePoint(ctx, point.ID); err != nil {
			return err
		}
	}
	for _, point := range t.store.Catalog.Contents().Points {
		for _, claim := range point.Claims {
			r.pinned[claim.Backup] = true
		}
	}
	return nil
}

// forgetPoints deletes the points of the deleted namespaces with a name, along with their objects. It returns how many there were.
func (t *term) forgetPoints(ctx context.Context, name string) (count int, err error) {
	if err := t.refresh(ctx); err != nil {
		return 0, err
	}
	contents := t.store.Catalog.Contents()
	owners := ownersIn(t.State.View(), contents)
	deleted := map[types.UID]bool{}
	for _, point := range contents.Points {
		if point.Namespace == name && owners[point.NamespaceUID] == "" {
			deleted[point.NamespaceUID] = true
		}
	}
	if len(deleted) == 0 {
		return 0, fmt.Errorf("no deleted namespace %s has recovery points, and those of an existing one only expire; see holt namespace backups -A", name)
	}
	for uid := range deleted {
		entries, err := t.forget(ctx, catalog.ObjectsOf(uid))
		count += len(entries)
		if err != nil {
			return count, err
		}
	}
	return count, nil
}
