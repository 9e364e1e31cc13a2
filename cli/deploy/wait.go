package deploy

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	pollInterval = 250 * time.Millisecond
	// burstDelay is the pause for each pending object before all are judged again. Without it, the work would grow with the square
	// of their number.
	burstDelay = 5 * time.Millisecond
	// diagnosisAge is how long the diagnosis of an object that has not changed is reused.
	diagnosisAge = time.Second
	// quietWait is how long to wait before printing a finding that is not an error yet. A pod's first probes often fail.
	quietWait = 10 * time.Second
)

// elapsedTime matches durations such as 85s and 2m5s, which would make a lasting cause look new every second.
var elapsedTime = regexp.MustCompile(`\b([0-9]+[smh])+\b`)

// observation is the state of an object at one time.
type observation struct {
	// The object counts as ready once ready has been true for the duration steady, with no new restarts.
	ready    bool
	steady   time.Duration
	restarts int32
	// failed is final. faulty may be temporary, so it counts only after it has lasted for the duration grace.
	failed, faulty bool
	grace          time.Duration
	// updated counts the pods of the new version. When it rises, earlier faults are forgotten.
	updated int64
	why     holtapi.Diagnosis
	// state replaces "is ready" for an object that needs no pods. progress is printed once while the object is not ready.
	state, progress string
	// evidence says why a guard has let the rollout continue.
	evidence string
	// isRejected says that the failure is a guard's verdict. isReplacing says that a guarded Deployment still has old pods.
	isRejected, isReplacing bool
	// isSilent means that nothing is printed once the object is ready.
	isSilent bool
}

// waiter tracks one object during a wait.
type waiter struct {
	object
	last                    observation
	readySince, faultySince time.Time
	updated                 int64
	why                     holtapi.Diagnosis // explains a failure
	reported                map[string]bool   // the causes that were already printed
}

// watcher waits for objects.
type watcher struct {
	Options
	// changed wakes it, and state returns the objects as they are now.
	changed <-chan struct{}
	state   func() state
}

// observer judges an object. It may be called for several objects at once.
type observer func(ctx context.Context, live state, u object) (observation, error)

// await waits until the objects are ready. If one of them is hopeless or the timeout passes, it returns the unready objects
// without an error. It fails only if observe does, or if ctx is canceled.
func (r watcher) await(ctx context.Context, objects []object, observe observer) (pending []*waiter, err error) {
	for _, u := range objects {
		pending = append(pending, &waiter{object: u, reported: map[string]bool{}})
	}
	began := time.Now()
	lastStart := began // the last time at which some object was still starting
	for len(pending) > 0 {
		live := r.state()
		err := together(pending, func(_ int, w *waiter) error {
			o, err := observe(ctx, live, w.object)
			if err != nil {
				return fmt.Errorf("waiting for %s: %w", apply.Name(w.object), err)
			}
			w.update(o)
			return nil
		})
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(pending, (*waiter).starting) {
			lastStart = time.Now()
		}
		pending = slices.DeleteFunc(pending, func(w *waiter) bool { return r.report(w, time.Since(began)) })
		if len(pending) == 0 || slices.ContainsFunc(pending, func(w *waiter) bool { return w.hopeless(lastStart, r.Patience) }) {
			break
		}
		if time.Since(began) > r.Timeout {
			r.say("The --timeout of %s has passed.", r.Timeout)
			break
		}
		// Time limits and diagnoses change without any object changing.
		select {
		case <-r.changed:
		case <-time.After(pollInterval):
		case <-ctx.Done():
		}
		if !sleep.For(ctx, min(burstDelay*time.Duration(len(pending)), time.Second)) {
			return nil, ctx.Err()
		}
	}
	return pending, nil
}

func (w *waiter) update(o observation) {
	if o.ready && (!w.last.ready || o.restarts != w.last.restarts) {
		w.readySince = time.Now()
	}
	if o.updated > w.updated {
		w.updated = o.updated
		w.faultySince = time.Time{}
	}
	if o.faulty && w.faultySince.IsZero() {
		w.faultySince = time.Now()
	}
	// A crashing container looks healthy for a moment after each restart. Keep the diagnosis of the crash.
	betweenCrashes := hasError(w.why) && !hasError(o.why) && o.restarts > 0
	w.last = o
	if !o.ready && !betweenCrashes {
		w.why = o.why
	}
}

// starting reports whether the object shows no fault so far.
func (w *waiter) starting() bool {
	if w.faultySince.IsZero() {
		return true
	}
	return w.last.restarts == 0 && time.Since(w.faultySince) < w.last.grace
}

// condemnsRelease reports whether a workload that has failed a wait was rejected by its guard, could not replace its old pods,
// or has crashed soon after its trial. One that is only slow, or that someone has paused by hand, says nothing about the release.
func (w *waiter) condemnsRelease() bool {
	cannotStart := w.last.isReplacing && w.last.faulty && !w.last.failed && !w.starting()
	crashesAfterTrial := w.last.evidence != "" && w.last.restarts > 0
	return w.last.isRejected || cannotStart || crashesAfterTrial
}

// hopeless reports whether it is time to give up on the object.
//
// A program may crash until its database is running, so a fault counts only after lastStart, when nothing is starting any
// more. By then its restart back-off has grown to about as long as it has been crashing, so it gets that time again.
func (w *waiter) hopeless(lastStart time.Time, faultTimeout time.Duration) bool {
	since := w.faultySince.Add(w.last.grace)
	if lastStart.After(since) {
		since = lastStart.Add(lastStart.Sub(since))
	}
	return w.last.failed || (w.last.faulty && time.Since(since) >= faultTimeout)
}

// culprits returns the pending objects that are to blame for a failed wait. One that has failed for good ends the wait at once,
// so the others may only have lacked the time to start.
func culprits(pending []*waiter) []*waiter {
	if !slices.ContainsFunc(pending, func(w *waiter) bool { return w.last.failed }) {
		return pending
	}
	return slices.DeleteFunc(slices.Clone(pending), func(w *waiter) bool {
		hasRecovered := !w.last.faulty && w.last.restarts == 0
		return !w.last.failed && (w.starting() || hasRecovered)
	})
}

// report prints what is new about an object, and reports whether the wait for it is over.
func (r watcher) report(w *waiter, waited time.Duration) bool {
	if w.last.isSilent {
		return w.last.ready
	}
	if w.last.ready && time.Since(w.readySince) >= w.last.steady {
		r.say("%s %s", apply.Name(w.object), cmp.Or(w.last.state, "is "+goal(w.object)))
		if w.last.evidence != "" {
			r.say("    %s", w.last.evidence)
		}
		for _, f := range w.last.why.Findings {
			r.say("    warning: %s: %s", strings.TrimSuffix(f.Reason(), "."), f.Next)
		}
		return true
	}
	if w.last.progress != "" && !w.reported[w.last.progress] {
		w.reported[w.last.progress] = true
		r.say("%s %s", apply.Name(w.object), w.last.progress)
	}
	urgent := !w.starting() && time.Since(w.faultySince) >= steady
	worthPrinting := urgent || waited >= quietWait
	findings := w.last.why.Findings
	if !worthPrinting || len(findings) == 0 {
		return false
	}
	cause := elapsedTime.ReplaceAllString(findings[0].Cause, "")
	if !w.reported[cause] {
		w.reported[cause] = true
		r.say("%s is waiting: %s", apply.Name(w.object), findings[0].Reason())
	}
	return false
}

func goal(u object) string {
	switch {
	case isPaused(u):
		return "paused"
	case is(u, apply.Job):
		return "complete"
	}
	return "ready"
}

type recentDiagnosis struct {
	holtapi.Diagnosis
	resourceVersion string
	at              time.Time
}

// diagnose returns an observation that is faulty if holt why finds an error. It does not ask again while the answer is fresh, and any
// goroutine may call it. If the diagnosis itself fails, ok is false, and the deploy continues.
func (d *Deployed) diagnose(ctx context.Context, u object) (o observation, ok bool) {
	stored, _ := d.diagnoses.Load(keyOf(u))
	recent, _ := stored.(recentDiagnosis)
	if recent.resourceVersion != u.GetResourceVersion() || time.Since(recent.at) > diagnosisAge {
		fresh, err := d.Diagnose(ctx, d.API, strings.ToLower(u.GetKind()), u.GetNamespace(), u.GetName())
		if err != nil {
			state := "has no diagnosis: " + plaintext.ShortLine(err.Error(), holtapi.MaxDiagnosisText)
			return observation{why: holtapi.Diagnosis{Object: apply.Name(u), State: state}}, false
		}
		recent = recentDiagnosis{fresh, u.GetResourceVersion(), time.Now()}
		d.diagnoses.Store(keyOf(u), recent)
	}
	recent.Findings = slices.Clone(recent.Findings)
	return observation{why: recent.Diagnosis, faulty: hasError(recent.Diagnosis)}, true
}

// diagnose leaves out the findings that rest on past traffic, because the command may just have fixed their cause. Only the trials
// and the check of the sites judge a release by its requests.
func (e *executor) diagnose(ctx context.Context, u object) (o observation, ok bool) {
	o, ok = e.Deployed.diagnose(ctx, u)
	o.why.Findings = slices.DeleteFunc(o.why.Findings, func(f holtapi.Finding) bool { return f.OfTraffic })
	o.faulty = hasError(o.why)
	return o, ok
}

func hasError(d holtapi.Diagnosis) bool {
	return len(d.Findings) > 0 && d.Findings[0].Severity == holtapi.SeverityError
}

func names(pending []*waiter) string {
	var all []string
	for _, w := range pending {
		all = append(all, apply.Name(w.object))
	}
	return strings.Join(all, ", ")
}
