package observed

import (
	"cmp"
	"slices"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

const (
	// trafficMemory is how long failures count if no further client comes.
	trafficMemory = 10 * time.Minute
	maxWindows    = 30

	// Traffic keeps failing if at least minFailures clients, and at least failingPercent of all, have failed over minSpan.
	minFailures    = 3
	failingPercent = 10
	minSpan        = 15 * time.Second
	// If only some clients fail, it takes minPartialFailures to tell a problem from bad luck.
	minPartialFailures = 10
	// outagePercent is the share of failures at which a site or Service counts as not serving at all.
	outagePercent = 90
	// Failures have ended once recoveryFactor times the usual number of clients between two failures have been served.
	recoveryFactor = 3
)

// Window counts the requests of one path of a site, or the connections to a Service, on all nodes.
type Window struct {
	From, Until   time.Time
	Total, Failed uint64
	// Outcomes counts the requests that were not served, which includes rejections that are not failures.
	Outcomes nodestats.Outcomes
	// ServedElsewhere counts the successful requests to the other paths of the same Ingress or route.
	ServedElsewhere uint64
}

// Failures is the recent traffic of a target that has had failures.
type Failures struct {
	Target nodestats.Target
	// Object is the Ingress, route or Service, and Services are those that the traffic goes to.
	Object   fsm.Key
	Services []fsm.Key

	windows []Window // only those with traffic
	began   time.Time
	// followsOutage is set if every request has been rejected since the end of an outage.
	followsOutage bool
}

// Verdict sums up traffic that keeps failing.
type Verdict struct {
	Since, Last   time.Time
	Total, Failed uint64
	// Outage is set if nearly all traffic of the object fails.
	Outage bool
	// Outcome is the commonest one among the latest failed requests. It is empty for connections.
	Outcome nodestats.Outcome
	// Mixed is set if some of the counted requests had another outcome.
	Mixed bool
	// FollowsChange is set if rejections began right after a change.
	FollowsChange bool
}

// Percent returns the share of failures.
func (v Verdict) Percent() uint64 { return min(100, 100*v.Failed/max(1, v.Total)) }

// Judge reports whether the traffic keeps failing. It ignores the windows that began before notBefore, so that a caller can
// leave out the time before a fix.
func (f Failures) Judge(notBefore time.Time) (v Verdict, failing bool) {
	var first Window
	var outcomes nodestats.Outcomes
	var served, elsewhere uint64 // served counts the clients since the last failure
	for _, w := range f.windows {
		isBeforeFailures := v.Failed == 0 && w.Failed == 0
		if w.From.Before(notBefore) || isBeforeFailures {
			continue
		}
		if w.Failed == 0 {
			served += w.Total
			continue
		}
		if v.Failed == 0 {
			v.Since = w.From
			first = w
		}
		v.Total += served + max(w.Total, w.Failed)
		v.Failed += w.Failed
		v.Last = w.Until
		v.Outcome = w.Outcomes.Commonest(nodestats.Outcome.IsFailure)
		outcomes.Add(w.Outcomes)
		elsewhere += w.ServedElsewhere
		served = 0
	}
	v.Mixed = outcomes.Sum(nodestats.Outcome.IsFailure) > outcomes[v.Outcome]
	// The first window includes the time before the failures began, so leave it out if the others are enough.
	if v.Failed-first.Failed >= minPartialFailures {
		v.Total -= max(first.Total, first.Failed)
		v.Failed -= first.Failed
	}
	if f.began.After(notBefore) {
		v.Since = f.began // older windows may have been dropped
	}
	needed := uint64(minPartialFailures)
	if v.Percent() >= outagePercent {
		needed = minFailures
	}
	recovered := served*v.Failed >= recoveryFactor*v.Total
	v.Outage = 100*v.Failed >= outagePercent*(v.Total+elsewhere)
	return v, !recovered && v.Failed >= needed && v.Percent() >= failingPercent && v.Last.Sub(first.Until) >= minSpan
}

// HasFailedSince reports whether a client has failed in a window that began at t or later.
func (f Failures) HasFailedSince(t time.Time) bool {
	return slices.ContainsFunc(f.windows, func(w Window) bool { return w.Failed > 0 && !w.From.Before(t) })
}

// HasOnlyFailedSince reports whether clients have come since t, and none of them has been served.
func (f Failures) HasOnlyFailedSince(t time.Time) bool {
	since := sum(slices.DeleteFunc(slices.Clone(f.windows), func(w Window) bool { return w.From.Before(t) }))
	return since.Failed > 0 && since.Failed >= since.Total
}

// AddTraffic adds one round of measurements. locate returns the object and the Services of a target, and is only called for
// targets with failures. AddTraffic reports whether any target has had a notable share of failures.
func (r *Record) AddTraffic(round map[nodestats.Target]Window, locate func(nodestats.Target) (fsm.Key, []fsm.Key)) (suspect bool) {
	for target, w := range round {
		r.mu.RLock()
		f := r.traffic.get(target.Namespace, target)
		r.mu.RUnlock()
		notable := w.Failed > 0 && 100*w.Failed >= failingPercent*w.Total || w.hasNotableRejections()
		if !notable && f.windows == nil {
			continue
		}
		if notable {
			suspect = suspect || w.Failed > 0
			f.Target = target
			f.Object, f.Services = locate(target)
		}
		if f.windows == nil {
			f.began = w.From
		}
		before, wasFailing := f.Judge(time.Time{})
		f.followsOutage = w.isAllRejected() && (f.followsOutage || wasFailing && before.Outage)
		f.windows = appendRecent(f.windows, w, maxWindows)
		r.mu.Lock()
		if f.Object.Name == "" || !notable && f.hasEnded() {
			delete(r.traffic[target.Namespace], target)
		} else {
			r.traffic.put(target.Namespace, target, f, w.Until)
		}
		r.mu.Unlock()
	}
	return suspect
}

// hasEnded reports whether the latest windows show that clients are being served again. The entry is then dropped, so that
// an old outage does not count toward a later one, and old successes do not hide it.
func (f Failures) hasEnded() bool {
	const enoughClients = 100 * recoveryFactor / failingPercent
	var recent, earlier Window
	if f.hasRecentlyOversized() {
		return false
	}
	for i, w := range slices.Backward(f.windows) {
		recent.Total += w.Total
		recent.Failed += w.Failed
		if 100*recent.Failed >= failingPercent*recent.Total/2 && recent.Failed > 0 {
			return false
		}
		earlier = sum(f.windows[:i])
		if recent.Total >= enoughClients || earlier.Failed > 0 && recent.Total*earlier.Failed >= recoveryFactor*earlier.Total {
			return true
		}
	}
	return true
}

func sum(windows []Window) (all Window) {
	for _, w := range windows {
		all.Total += w.Total
		all.Failed += w.Failed
		all.ServedElsewhere += w.ServedElsewhere
		all.Outcomes.Add(w.Outcomes)
	}
	return all
}

// FailuresIn returns the targets with recent failures whose object or one of whose Services is in the namespace.
func (r *Record) FailuresIn(namespace string) (all []Failures) {
	if r == nil {
		return nil
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	inNamespace := func(k fsm.Key) bool { return k.Namespace == namespace }
	for _, entries := range r.traffic {
		for _, e := range entries {
			if inNamespace(e.value.Object) || slices.ContainsFunc(e.value.Services, inNamespace) {
				all = append(all, e.value)
			}
		}
	}
	slices.SortFunc(all, func(a, b Failures) int { return compareTargets(a.Target, b.Target) })
	return all
}

func compareTargets(a, b nodestats.Target) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Host, b.Host), cmp.Compare(a.Path, b.Path))
}
