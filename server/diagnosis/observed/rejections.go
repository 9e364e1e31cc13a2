package observed

import (
	"slices"
	"time"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

const (
	// changeDelay is how soon after a change the rejections must begin for the change to be their likely cause.
	changeDelay = time.Minute
	// A path that had got nothing but rejections for rejectionHabit before a change was not broken by it.
	rejectionHabit = 15 * time.Minute
	// oversizedMemory is how long a body that was too large counts.
	oversizedMemory = 3 * time.Minute
)

// isAllRejected also holds for a program that hangs, where some clients give up and others get the proxy's timeout.
func (w Window) isAllRejected() bool {
	return w.Outcomes.Sum(nodestats.Outcome.IsRejection) >= w.Total || w.Outcomes[nodestats.Abandoned]+w.Failed >= w.Total
}

func (w Window) hasOversized() bool { return w.Outcomes[nodestats.BodyTooLarge] > 0 }

func (w Window) hasNotableRejections() bool { return w.isAllRejected() || w.hasOversized() }

// JudgeRejections reports whether every request has been rejected for a while, as with the status 403 or 404. It ignores the
// windows that began before the last change. Crawlers cause the same on any quiet site, so callers should trust the result
// only as far as its FollowsChange and Outcome allow.
func (f Failures) JudgeRejections(changed time.Time) (v Verdict, rejected bool) {
	start := len(f.windows)
	for start > 0 && f.windows[start-1].isAllRejected() && !f.windows[start-1].From.Before(changed) {
		start--
	}
	run := f.windows[start:]
	if len(run) == 0 {
		return v, false
	}
	all := sum(run)
	v = Verdict{Since: run[0].From, Last: run[len(run)-1].Until, Total: all.Total, Failed: all.Total, Outage: all.ServedElsewhere == 0}
	v.Outcome = all.Outcomes.Commonest(nodestats.Outcome.IsRejection)
	v.Mixed = all.Outcomes[v.Outcome] < all.Total
	if start == 0 && f.began.After(changed) {
		v.Since = f.began // older windows may have been dropped
	}
	firstWindowsDropped := start == 0 && len(f.windows) == maxWindows
	startedAtOnce := v.Since.Sub(changed) < changeDelay || firstWindowsDropped && f.began.Sub(changed) < changeDelay
	isHabit := changed.Sub(f.began) > rejectionHabit
	v.FollowsChange = startedAtOnce && !isHabit || f.followsOutage
	return v, v.Outcome != "" && v.Failed >= minPartialFailures && v.Last.Sub(run[0].Until) >= minSpan
}

// JudgeOversized reports whether the proxy keeps rejecting bodies for their size. Uploads are only a small share of the requests,
// so their share does not matter.
func (f Failures) JudgeOversized(changed, now time.Time) (v Verdict, rejected bool) {
	recent := slices.DeleteFunc(slices.Clone(f.windows), func(w Window) bool {
		return w.From.Before(changed) || now.Sub(w.Until) > oversizedMemory
	})
	first := slices.IndexFunc(recent, Window.hasOversized)
	if first < 0 {
		return v, false
	}
	all := sum(recent[first:])
	v = Verdict{Since: recent[first].From, Last: recent[len(recent)-1].Until, Outcome: nodestats.BodyTooLarge}
	v.Total = all.Total
	v.Failed = all.Outcomes[nodestats.BodyTooLarge]
	return v, v.Failed >= minFailures
}

func (f Failures) hasRecentlyOversized() bool {
	now := f.windows[len(f.windows)-1].Until
	return slices.ContainsFunc(f.windows, func(w Window) bool { return w.hasOversized() && now.Sub(w.Until) <= oversizedMemory })
}
