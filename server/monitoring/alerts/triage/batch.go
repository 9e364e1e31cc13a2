package triage

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/plaintext"
)

// Next returns the alerts that should be sent after the last observation, as one message. The caller must report the outcome
// with Delivered or Failed before it calls Next again.
func (w *Watch) Next() []holtapi.Alert {
	burstUsedUp := w.burstRestored.Sub(w.now) > w.speedup.Of((messageBurst-1)*messageInterval)
	if w.now.Before(w.retryAt) || burstUsedUp {
		return nil
	}
	alerts, isGathering := w.badNews()
	if isGathering {
		return nil
	}
	slices.SortStableFunc(alerts, func(a, b holtapi.Alert) int { return cmp.Compare(a.Level.Rank(), b.Level.Rank()) })
	return slices.Concat(alerts, w.improvements(), w.resolutions())
}

// badNews returns the new and worse problems that are due. isGathering means that they should wait briefly for others.
func (w *Watch) badNews() (alerts []holtapi.Alert, isGathering bool) {
	var news []*group
	var dueTimes []time.Time
	dueCauses := map[string]bool{}
	room := newRoom(w.Ledger)
	for _, g := range w.groups {
		due, isNews := w.dueAt(g)
		if !isNews {
			continue
		}
		if _, isOpen := w.open(g.root.ID); !isOpen && !room.take(g.root.Namespace) {
			continue
		}
		news = append(news, g)
		dueTimes = append(dueTimes, due)
		if g.hiddenCause != "" && !due.After(w.now) {
			dueCauses[g.hiddenCause] = true
		}
	}
	if len(news) == 0 {
		return nil, false
	}
	gatherUntil := slices.MinFunc(dueTimes, time.Time.Compare).Add(w.speedup.Of(gatherWindow))
	othersFollow := false
	for i, g := range news {
		_, isOpen := w.open(g.root.ID)
		// The apps that one lost node takes down belong in one message, even if the receiver may not hear about the node.
		sharesDueCause := dueCauses[g.hiddenCause] && !isOpen
		switch {
		case !dueTimes[i].After(w.now), sharesDueCause:
			alert := w.alertOf(g)
			if isOpen {
				alert.State = holtapi.AlertWorse
			}
			alerts = append(alerts, alert)
		case dueTimes[i].Before(gatherUntil):
			othersFollow = true
		}
	}
	return alerts, len(alerts) > 0 && othersFollow
}

func (w *Watch) alertOf(g *group) holtapi.Alert {
	p := g.root
	alert := holtapi.Alert{ID: p.ID, State: holtapi.AlertFiring, Level: g.level(), Object: p.Object, Namespace: p.Namespace,
		Reason: p.Reason, Next: p.Next, Command: p.Command, Since: p.Since, Changes: p.Changes, Log: p.Log, Output: p.Output,
		Observed: p.Observed}
	if alert.Since.IsZero() {
		alert.Since = w.seen[p.ID][risky].since
	}
	counted := map[string]bool{p.Namespace + "/" + p.Object: true}
	for _, member := range g.members {
		name := member.Namespace + "/" + member.Object
		if counted[name] {
			continue
		}
		counted[name] = true
		alert.AffectedCount++
		if len(alert.Affected) < maxAffected {
			alert.Affected = append(alert.Affected, holtapi.AffectedObject{Object: member.Object, Namespace: member.Namespace, Level: member.Level})
		}
	}
	return alert
}

// improvements returns the problems that were sent as harmful, and are now only a risk. Without such a message, the receiver
// would learn neither that the outage is over nor that the next one has begun.
func (w *Watch) improvements() []holtapi.Alert {
	var alerts []holtapi.Alert
	for _, g := range w.groups {
		entry, isOpen := w.open(g.root.ID)
		since, hasEased := w.easedSince[g.root.ID]
		if isOpen && hasEased && entry.Level != holtapi.LevelAtRisk && w.hasHeld(g.root.ID, entry, since) {
			alert := w.alertOf(g)
			alert.State = holtapi.AlertImproved
			alerts = append(alerts, alert)
		}
	}
	return alerts
}

func (w *Watch) resolutions() []holtapi.Alert {
	var alerts []holtapi.Alert
	for _, id := range slices.Sorted(maps.Keys(w.absentSince)) {
		entry, isOpen := w.open(id)
		wasMissed := false
		if !isOpen {
			entry, wasMissed = w.missed[id]
		}
		ended := w.absentSince[id]
		isDue := (isOpen || wasMissed) && w.covers(entry.Namespace) && w.hasHeld(id, entry, ended)
		if !isDue {
			continue
		}
		alert := holtapi.Alert{ID: id, State: holtapi.AlertResolved, Level: entry.Level, Object: entry.Object,
			Namespace: entry.Namespace, Reason: entry.Reason, Since: entry.Since, Missed: wasMissed}
		if w.sawEnd[id] {
			alert.Until = ended
		} else { // during the warm-up, a problem may be missing although it still exists
			alert.OverBy = later(ended, w.warmAt(id, entry))
		}
		alerts = append(alerts, alert)
	}
	return alerts
}

// Delivered records a message that the receiver has accepted. It replaces the Ledger, so the previous one stays unchanged.
func (w *Watch) Delivered(alerts []holtapi.Alert, now time.Time) {
	w.RetryNow()
	w.burstRestored = later(w.burstRestored, now).Add(w.speedup.Of(messageInterval))
	ledger := Ledger{}
	maps.Copy(ledger, w.Ledger)
	for _, alert := range alerts {
		previous := ledger[alert.ID]
		entry := entryOf(alert, now)
		entry.Flaps = previous.Flaps
		isBadNews := alert.State == holtapi.AlertFiring || alert.State == holtapi.AlertWorse
		hasReturned := (previous.Resolved || previous.Improved) && isBadNews
		switch {
		case hasReturned && now.Sub(previous.Sent) < w.speedup.Of(flapMemory):
			entry.Flaps++
		case hasReturned:
			entry.Flaps = 0
		}
		ledger[alert.ID] = entry
		delete(w.missed, alert.ID)
	}
	w.forgetOldResolutions(ledger, now)
	w.Ledger = ledger
}

// Failed records a message that did not arrive, and delays the next attempt. retryAfter is the receiver's own wish, or zero.
func (w *Watch) Failed(alerts []holtapi.Alert, now time.Time, retryAfter time.Duration) {
	w.failures++
	delay := max(retries.After(w.failures), min(retryAfter, retries.Max))
	w.retryAt = now.Add(w.speedup.Of(delay))
	for _, alert := range alerts {
		_, isKnown := w.missed[alert.ID]
		if alert.State == holtapi.AlertFiring && (isKnown || len(w.missed) < maxResolved) {
			w.missed[alert.ID] = entryOf(alert, now)
		}
	}
}

// Missed returns a problem whose first message could not be delivered.
func (w *Watch) Missed(id string) (Entry, bool) {
	entry, ok := w.missed[id]
	return entry, ok
}

// ForgetMissed drops an undelivered problem, so that the receiver does not hear of its end either.
func (w *Watch) ForgetMissed(id string) { delete(w.missed, id) }

// RetryNow ends the delay after a failure, because the receiver is known to work again.
func (w *Watch) RetryNow() {
	w.failures = 0
	w.retryAt = time.Time{}
}

func entryOf(alert holtapi.Alert, now time.Time) Entry {
	return Entry{Object: alert.Object, Namespace: alert.Namespace, Level: alert.Level, Since: alert.Since, Sent: now, Observed: alert.Observed,
		Reason:   plaintext.ClipRunes(alert.Reason, maxStoredReason),
		Resolved: alert.State == holtapi.AlertResolved, Improved: alert.State == holtapi.AlertImproved}
}

func (w *Watch) forgetOldResolutions(ledger Ledger, now time.Time) {
	var resolved []string
	for id, entry := range ledger {
		if entry.Resolved {
			resolved = append(resolved, id)
		}
	}
	slices.SortFunc(resolved, func(a, b string) int { return ledger[b].Sent.Compare(ledger[a].Sent) })
	for i, id := range resolved {
		if i >= maxResolved || now.Sub(ledger[id].Sent) >= w.speedup.Of(flapMemory) {
			delete(ledger, id)
		}
	}
}

// room counts the open problems of a Ledger against its limits.
type room struct {
	byNamespace map[string]int
	namespaced  int
}

func newRoom(ledger Ledger) *room {
	r := &room{byNamespace: map[string]int{}}
	for _, entry := range ledger {
		if !entry.Resolved {
			r.take(entry.Namespace)
		}
	}
	return r
}

// take counts one more problem, unless a limit has been reached.
func (r *room) take(namespace string) bool {
	if namespace == "" {
		r.byNamespace[""]++
		return r.byNamespace[""] <= maxOpenClusterWide
	}
	if r.byNamespace[namespace] >= maxOpenPerNamespace || r.namespaced >= maxOpenNamespaced {
		return false
	}
	r.byNamespace[namespace]++
	r.namespaced++
	return true
}
