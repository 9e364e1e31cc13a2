package volumes

import (
	"maps"
	"slices"
	"time"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
)

// retention decides which backups expire.
type retention struct {
	policy volumebackup.Policy
	now    time.Time
	// inUse reports whether a claim has the volume.
	inUse func(volume string) bool
	// states has the times of the retained backups of the cluster's state.
	states []time.Time
	// pinned has the IDs of the backups that a claim is waiting for, or that a recovery point needs.
	pinned map[string]bool
}

// expired returns the backups that none of their volumes keeps, the oldest first.
func (r retention) expired(contents *catalog.Contents) []catalog.Backup {
	expired := maps.Clone(contents.Backups)
	maps.DeleteFunc(expired, func(id string, _ catalog.Backup) bool { return r.pinned[id] })
	for _, volume := range contents.Volumes() {
		for _, kept := range r.kept(contents, volume) {
			delete(expired, kept.Backup.ID)
		}
	}
	sorted := slices.SortedFunc(maps.Values(expired), catalog.NewestFirst)
	slices.Reverse(sorted)
	return sorted
}

// kept returns the backups that a volume keeps. Days and weeks are counted only if they have a backup, so neither an outage
// nor a wrong clock makes the backups of a volume in use expire.
func (r retention) kept(contents *catalog.Contents, volume string) []catalog.Entry {
	newest, hasGood := contents.LastGood(volume)
	if !hasGood {
		return contents.Of(volume) // something may still be saved from a damaged repository
	}
	kept := []catalog.Entry{newest}
	for _, state := range r.states {
		if entry, ok := contents.At(volume, state); ok {
			kept = append(kept, entry)
		}
	}

	latest := newest.Backup.Taken
	if latest.After(r.now) {
		latest = r.now
	}
	days := periods{length: volumebackup.Day, left: r.policy.KeepDaily}
	weeks := periods{length: volumebackup.Week, left: r.policy.KeepWeekly}
	inUse := r.inUse(volume)
	for _, entry := range contents.Of(volume) {
		taken := entry.Backup.Taken
		isWithinLongest := r.now.Sub(taken) <= r.policy.Longest()
		if entry.Damaged {
			if isWithinLongest {
				kept = append(kept, entry)
			}
			continue
		}
		isRecent := latest.Sub(taken) < r.policy.KeepAll && !entry.Backup.OnDemand // its point decides
		isLastOfDay := days.begins(taken)
		isLastOfWeek := weeks.begins(taken)
		if (isRecent || isLastOfDay || isLastOfWeek) && (inUse || isWithinLongest) {
			kept = append(kept, entry)
		}
	}
	return kept
}

// periods counts days or weeks while going back in time. Days begin at midnight UTC, and weeks on Monday.
type periods struct {
	length  time.Duration
	left    int
	current time.Time
}

// begins reports whether a time is the first that is seen in its period, and the count has room for that period.
func (p *periods) begins(t time.Time) bool {
	period := t.Truncate(p.length)
	if p.left == 0 || period.Equal(p.current) {
		return false
	}
	p.left--
	p.current = period
	return true
}
