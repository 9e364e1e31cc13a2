package deploy

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// sampleRequests is how many requests each path gets in one sample. A good release needs only one sample.
	sampleRequests = 4
	sampleInterval = 250 * time.Millisecond
	// maxSamples bounds the samples that count for a path, if it looks worse but chance may explain it.
	maxSamples = 8
	// retryTime is how long a sample is tried again if the cluster cannot take it, as while it elects a leader.
	retryTime = 5 * time.Second
	// maxEmptySamples is how often a path may be without a result before the check gives up on it.
	maxEmptySamples = 3
	// A path is dead once at least minDeadRequests in a row are not served, and the chance of that would have been below maxDeadChance
	// before the rollout. That holds even if the baseline is too small or too mixed for guard.Compare.
	minDeadRequests = 12
	maxDeadChance   = 1e-4
	// workingShare is how many of Holt's own requests a path must have served for a single unserved one to raise doubts.
	workingShare = 0.75
)

// startingOutcomes are what a site or a proxy in front of the app answers while the app does not listen yet, or is warming up.
var startingOutcomes = []nodestats.Outcome{nodestats.NoEndpoint, nodestats.ConnectionRefused, nodestats.Unreachable, nodestats.Timeout,
	"502", "503", "504"}

// refusedOutcomes are those of them that suggest that nothing listens.
var refusedOutcomes = []nodestats.Outcome{nodestats.ConnectionRefused, "502"}

// siteJudge compares the sites after a rollout with their baseline.
type siteJudge struct {
	Options
	before []holtapi.CheckedPath
	// isNew reports whether no site declared a path before the rollout.
	isNew   func(nodestats.Target) bool
	measure func(ctx context.Context, requests int) ([]holtapi.CheckedPath, error)
	// startTime is how long the new pods may take to listen.
	startTime time.Duration
	// stopping names the services whose old pods may still answer, and stopTime is how long to wait for those to stop.
	stopping func() []string
	stopTime time.Duration
	// expectsResult reports whether a path should still get Holt's own requests.
	expectsResult func(nodestats.Target) bool
	// probeAdvice, unless empty, is printed if the new pods seem not to listen. logsCommand shows the logs of the changed services.
	probeAdvice, logsCommand string
}

// pathChange is one path before and after the rollout.
type pathChange struct {
	before, after holtapi.CheckedPath
	// isNarrower is set for a new path that takes only some of the requests of the path before. It may well have no page of its own.
	isNarrower bool
	// samples counts those in after.
	samples int
	// latest counts Holt's own requests in the last sample that had any, and unserved those since a sample last had one served.
	latest   guard.Tally
	unserved uint64
}

// run returns a rejection if the sites are worse. While old pods may have given the answers, a good result is not final.
func (j siteJudge) run(ctx context.Context) error {
	deadline := time.Now().Add(j.stopTime)
	stopping := j.stopping()
	if err := j.judge(ctx); err != nil || len(stopping) == 0 {
		return err
	}
	j.say("Waiting for the old pods of %s to stop, to check the sites without them.", strings.Join(stopping, ", "))
	if !awaitNone(ctx, j.stopping, deadline) {
		return ctx.Err()
	}
	return j.judge(ctx)
}

// awaitNone waits until nothing is pending, or the deadline has passed. It returns false if ctx is canceled.
func awaitNone(ctx context.Context, pending func() []string, deadline time.Time) bool {
	for len(pending()) > 0 && time.Now().Before(deadline) {
		if !sleep.For(ctx, sampleInterval) {
			return false
		}
	}
	return true
}

// judge takes samples for as long as a path looks worse, and returns a rejection once that is certain.
func (j siteJudge) judge(ctx context.Context) error {
	began := time.Now()
	var doubtful []pathChange
	for _, path := range j.before {
		doubtful = append(doubtful, pathChange{before: path})
	}
	isWaiting := false
	advice := j.probeAdvice
	for isFirst := true; ; isFirst = false {
		sample, err := j.sample(ctx)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil && isFirst:
			j.say("Warning: the sites could not be checked after the rollout: %v", err)
			return nil
		case err != nil:
			return fmt.Errorf("%s may work worse than before, and could not be checked again: %w; deploy again", doubtful[0].name(), err)
		}
		if isFirst {
			doubtful = append(doubtful, j.successors(sample)...)
		}
		mayBeStarting := time.Since(began) < j.startTime
		var remaining []pathChange
		var starting, worse []string
		for _, c := range addSample(doubtful, sample) {
			isNoWorse := c.compare() == guard.NoWorse
			if !isNoWorse && advice != "" && slices.Contains(refusedOutcomes, c.commonOutcome()) {
				j.say("%s", advice)
				advice = ""
			}
			switch {
			case isNoWorse && (c.hasResult() || !j.expectsResult(c.before.Target)):
			case isNoWorse && c.samples < maxEmptySamples:
				remaining = append(remaining, c)
			case isNoWorse:
				j.say("Warning: %s could not be checked after the rollout, because too few requests have reached it.", c.name())
			case mayBeStarting && c.looksLikeAStart():
				starting = append(starting, c.name())
				remaining = append(remaining, pathChange{before: c.before, isNarrower: c.isNarrower})
			case c.compare() > guard.Suspicious:
				worse = append(worse, c.String())
			case c.samples < maxSamples:
				remaining = append(remaining, c)
			default:
				j.say("Warning: a site may work worse than before, but there were too few requests to be sure: %s", c)
			}
		}
		if len(worse) > 0 {
			return rejection{error: fmt.Errorf("the sites work worse than before: %s; fix the problem and deploy again. To see the logs, run: %s",
				strings.Join(worse, "; "), j.logsCommand)}
		}
		doubtful = remaining
		if len(doubtful) == 0 {
			return nil
		}
		if len(starting) > 0 && !isWaiting {
			isWaiting = true
			j.say("Waiting up to %s for %s to answer again.", j.startTime, strings.Join(starting, ", "))
		}
		if !sleep.For(ctx, sampleInterval) {
			return ctx.Err()
		}
	}
}

// successors returns the new paths of a sample that have taken over the requests of a working one, each with that one's baseline.
func (j siteJudge) successors(sample []holtapi.CheckedPath) (all []pathChange) {
	for _, path := range sample {
		var closest *holtapi.CheckedPath
		for i, earlier := range j.before {
			isCloser := closest == nil || len(earlier.Path) > len(closest.Path) || earlier.Target == path.Target
			if earlier.Host == path.Host && strings.HasPrefix(path.Path, earlier.Path) && isCloser {
				closest = &j.before[i]
			}
		}
		if closest == nil || closest.Target == path.Target {
			continue
		}
		if closest.Path == path.Path || j.isNew(path.Target) { // any other was broken before
			inherited := *closest
			inherited.Target = path.Target
			all = append(all, pathChange{before: inherited, isNarrower: closest.Path != path.Path})
		}
	}
	return all
}

// sample measures the sites once, and tries again for a while after an error.
func (j siteJudge) sample(ctx context.Context) ([]holtapi.CheckedPath, error) {
	deadline := time.Now().Add(retryTime)
	for {
		paths, err := j.measure(ctx, sampleRequests)
		if err == nil || time.Now().After(deadline) || !sleep.For(ctx, sampleInterval) {
			return paths, err
		}
	}
}

// addSample adds a sample to each path, and returns the paths.
func addSample(changes []pathChange, sample []holtapi.CheckedPath) []pathChange {
	for i, c := range changes {
		changes[i].samples++
		at := slices.IndexFunc(sample, func(path holtapi.CheckedPath) bool { return path.Target == c.before.Target })
		if at >= 0 {
			changes[i].add(sample[at])
		}
	}
	return changes
}

func (c *pathChange) add(sample holtapi.CheckedPath) {
	if c.isNarrower {
		sample.Own.Declined = 0
		sample.Visitors.Declined = 0
	}
	c.after = sample.Plus(c.after)
	if sample.Own.Total == 0 {
		return
	}
	c.latest = sample.Own
	c.unserved += sample.Own.Total
	if sample.Own.Served() > 0 {
		c.unserved = 0
	}
}

// hasResult reports whether the path has had the kind of requests that showed it to work before the rollout.
func (c pathChange) hasResult() bool {
	if c.before.Own.Served() > 0 {
		return c.after.Own.Total > 0
	}
	return c.after.Visitors.Total > 0 || c.after.Own.Served() > 0
}

func (c pathChange) compare() guard.Comparison { return max(c.compareOwn(), c.compareVisitors()) }

// compareOwn does not let a few good answers clear a path that worked, because they may have come from an old pod.
func (c pathChange) compareOwn() guard.Comparison {
	result := guard.Compare(c.after.Own, c.before.Own)
	shareBefore := float64(c.before.Own.Served()) / float64(max(c.before.Own.Total, 1))
	chance := math.Pow(1-shareBefore, float64(c.unserved))
	hasStoppedServing := shareBefore > 0 && c.unserved > 0
	hasNewFailures := shareBefore >= workingShare && c.latest.Served() < c.latest.Total
	switch {
	case c.unserved >= minDeadRequests && chance < maxDeadChance:
		return max(result, guard.FailsMore)
	case hasStoppedServing, hasNewFailures:
		return max(result, guard.Suspicious)
	}
	return result
}

// compareVisitors ignores the visitors' 404s if Holt's own requests are served, because they may all come from one scanner.
func (c pathChange) compareVisitors() guard.Comparison {
	after := c.after.Visitors
	if c.after.Own.Served() > 0 {
		after.Declined = 0
	}
	return guard.Compare(after, c.before.Visitors)
}

func (c pathChange) looksLikeAStart() bool {
	return slices.Contains(startingOutcomes, c.commonOutcome())
}

// commonOutcome returns the most frequent failure after the rollout, or the most frequent declined answer if nothing has failed.
func (c pathChange) commonOutcome() nodestats.Outcome {
	return cmp.Or(c.after.Outcomes.Commonest(nodestats.Outcome.IsFailure), c.after.Outcomes.Commonest(guard.IsDeclined))
}

func (c pathChange) name() string { return pathName(c.before.Target) }

func pathName(t nodestats.Target) string {
	return cmp.Or(t.Host, strings.ToLower(t.Kind)+"/"+t.Name+" at ") + t.Path
}

// String gives the evidence against the path.
func (c pathChange) String() string {
	before := c.before.Own
	after := c.after.Own
	if c.compareVisitors() > c.compareOwn() {
		before = c.before.Visitors
		after = c.after.Visitors
	}
	return fmt.Sprintf("%s served %d of %d requests (it failed with %s), against %d of %d before",
		c.name(), after.Served(), after.Total, c.commonOutcome(), before.Served(), before.Total)
}
