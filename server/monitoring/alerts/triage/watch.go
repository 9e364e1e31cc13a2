package triage

import (
	"maps"
	"time"

	"github.com/holt-project/holt/internal/holtapi"
)

// Ledger is what a receiver has been told, by the ID of the problem. It is stored as JSON, so its keys must not change.
type Ledger map[string]Entry

// Entry is the last message about one problem.
type Entry struct {
	Object    string        `json:"object"`
	Namespace string        `json:"namespace,omitempty"`
	Level     holtapi.Level `json:"level"`
	Reason    string        `json:"reason,omitempty"`
	Since     time.Time     `json:"since"`
	Sent      time.Time     `json:"sent"`
	// Resolved entries are kept for a while, to recognize a problem that returns. Improved does the same for a problem that
	// remains as a risk.
	Resolved bool `json:"resolved,omitempty"`
	Improved bool `json:"improved,omitempty"`
	// Observed is that of the problem.
	Observed bool `json:"observed,omitempty"`
	// Flaps counts how often the problem has returned.
	Flaps int `json:"flaps,omitempty"`
}

// Open counts the problems that are not resolved.
func (l Ledger) Open() int {
	count := 0
	for _, entry := range l {
		if !entry.Resolved {
			count++
		}
	}
	return count
}

// Observation is a complete list of the problems at one time.
type Observation struct {
	Time     time.Time
	Problems []holtapi.Problem
	// Unchecked has the objects whose problems may be missing, such as a server that did not answer.
	Unchecked map[string]bool
	// Covers reports whether the receiver gets messages about a namespace now. The empty namespace means cluster-wide problems.
	Covers func(namespace string) bool
}

// streak is a run of consecutive observations.
type streak struct {
	since     time.Time
	sightings int
}

// streaks has, for each harm, the streak in which a problem has been at least that harmful.
type streaks [down + 1]streak

// Watch follows the problems for one receiver.
type Watch struct {
	// Ledger may be replaced between calls, if another server has sent messages in the meantime.
	Ledger Ledger

	speedup Speedup
	began   time.Time
	// These describe the last observation.
	now    time.Time
	covers func(namespace string) bool
	groups []*group
	folded map[string]bool
	seen   map[string]streaks
	listed map[string]holtapi.Level
	// absentSince is when an open problem was first missing. easedSince is when it was first no more than a risk.
	absentSince map[string]time.Time
	easedSince  map[string]time.Time
	// sawEnd has the absent problems that were still listed in the observation just before their absence.
	sawEnd map[string]bool

	// missed has the new problems of the messages that failed.
	missed   Ledger
	failures int
	retryAt  time.Time
	// burstRestored is when the receiver may get a full burst of messages again.
	burstRestored time.Time
}

// NewWatch returns a Watch that continues from the ledger, which may be nil.
func NewWatch(ledger Ledger, speedup Speedup) *Watch {
	return &Watch{Ledger: ledger, speedup: speedup, missed: Ledger{}}
}

// Interrupt notes that the problems are unknown at the moment. That time counts toward neither sending nor resolving.
func (w *Watch) Interrupt() {
	w.groups = nil
	w.seen = nil
	w.listed = nil
	w.sawEnd = nil
	w.absentSince = nil
	w.easedSince = nil
}

// Observe takes in the current problems.
func (w *Watch) Observe(o Observation) {
	if w.began.IsZero() {
		w.began = o.Time
	}
	w.now = o.Time
	w.covers = o.Covers
	w.groups = groupByCause(o.Problems, o.Covers)
	seen := make(map[string]streaks, len(w.groups))
	folded := map[string]bool{}
	for _, g := range w.groups {
		seen[g.root.ID] = w.extendStreaks(g)
		for _, member := range g.members {
			folded[member.ID] = true
		}
	}
	w.seen = seen
	w.folded = folded
	maps.DeleteFunc(w.missed, func(_ string, entry Entry) bool { return o.Time.Sub(entry.Sent) > w.speedup.Of(missedMemory) })
	w.noteAbsences(o)
}

func (w *Watch) extendStreaks(g *group) streaks {
	previous := w.seen[g.root.ID]
	// Since does not count for a problem that has just outlasted its cause, because an app needs time to recover after its
	// node returns. Nor does it count if it dates from a less harmful phase.
	since := g.root.Since
	start := w.now
	if !w.folded[g.root.ID] && since.Before(w.now) && since.After(previous[risky].since) {
		start = since
	}
	var next streaks
	for h := risky; h <= harmOf(g.level()); h++ {
		next[h] = previous[h]
		if next[h].sightings == 0 {
			next[h].since = start
		}
		next[h].sightings++
	}
	return next
}

func (w *Watch) noteAbsences(o Observation) {
	// A problem that is progressing counts as listed, because a new rollout of a broken app may fail too.
	listed := make(map[string]holtapi.Level, len(o.Problems))
	// A site is not resolved while its requests still fail for another reason, which its app then reports.
	failingSites := map[string]bool{}
	for _, p := range o.Problems {
		if !p.Advisory {
			listed[p.ID] = p.Level
			failingSites[p.FailingSite] = true
		}
	}
	absentSince := map[string]time.Time{}
	easedSince := map[string]time.Time{}
	sawEnd := map[string]bool{}
	carry := func(id string, from, to map[string]time.Time) {
		to[id] = o.Time
		if since, ok := from[id]; ok {
			to[id] = since
		}
	}
	for _, entries := range []Ledger{w.Ledger, w.missed} {
		for id, entry := range entries {
			level, isListed := listed[id]
			switch {
			case entry.Resolved, o.Unchecked[entry.Object], failingSites[entry.Namespace+"/"+entry.Object]:
			case !isListed:
				carry(id, w.absentSince, absentSince)
				_, wasListed := w.listed[id]
				sawEnd[id] = wasListed || w.sawEnd[id]
			case level == holtapi.LevelAtRisk && w.seen[id][impaired].sightings == 0:
				carry(id, w.easedSince, easedSince)
			}
		}
	}
	w.absentSince = absentSince
	w.easedSince = easedSince
	w.sawEnd = sawEnd
	w.listed = listed
}

// open returns the entry of a problem that the receiver believes to exist.
func (w *Watch) open(id string) (Entry, bool) {
	entry, ok := w.Ledger[id]
	return entry, ok && !entry.Resolved
}

// dueAt returns when the group has lasted long enough for a message. isNews is false if the receiver knows enough about it.
func (w *Watch) dueAt(g *group) (due time.Time, isNews bool) {
	known := harmless
	entry, isOpen := w.open(g.root.ID)
	if isOpen {
		known = harmOf(entry.Level)
	}
	for h := known + 1; h <= harmOf(g.level()); h++ {
		run := w.seen[g.root.ID][h]
		wait := minDuration
		if h == risky {
			wait = minRiskDuration
		}
		at := run.since.Add(w.speedup.Of(wait))
		if run.sightings < minSightings {
			at = later(at, w.now.Add(time.Nanosecond))
		}
		if known == impaired {
			at = later(at, entry.Sent.Add(w.speedup.Of(escalationGap)))
		}
		if !isNews || at.Before(due) {
			due = at
			isNews = true
		}
	}
	return due, isNews
}

// ExpectsNews reports whether a problem could be sent after one of the next observations.
func (w *Watch) ExpectsNews() bool {
	soon := w.now.Add(w.speedup.Of(minDuration))
	if w.retryAt.After(soon) {
		return false
	}
	for _, g := range w.groups {
		if due, isNews := w.dueAt(g); isNews && !due.After(soon) {
			return true
		}
	}
	return false
}

// IsIdle reports whether the Watch holds nothing that a new one would lack: no open, missed or recently resolved problem.
func (w *Watch) IsIdle() bool {
	for _, entry := range w.Ledger {
		if !entry.Resolved || w.now.Sub(entry.Sent) < w.speedup.Of(flapMemory) {
			return false
		}
	}
	return len(w.missed) == 0 && len(w.groups) == 0
}

// hasHeld reports whether the good news about a problem has lasted long enough to be sent.
func (w *Watch) hasHeld(id string, entry Entry, since time.Time) bool {
	hold := holds[max(0, min(entry.Flaps, len(holds)-1))]
	return w.now.Sub(since) >= w.speedup.Of(hold) && !w.now.Before(w.warmAt(id, entry))
}

// warmAt returns the time from which the absence of a problem means that it has ended.
func (w *Watch) warmAt(id string, entry Entry) time.Time {
	if entry.Observed && !w.sawEnd[id] {
		return w.began.Add(w.speedup.Of(observedWarmUp))
	}
	return w.began.Add(w.speedup.Of(warmUp))
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
