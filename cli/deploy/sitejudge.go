package deploy

import (
	"cmp"
	"context"
	"fmt"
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
	// minDeadRequests is how many requests must all fail to condemn a path that was too slow for a full baseline.
	minDeadRequests = 12
)

// startingOutcomes are what a site or a proxy in front of the app answers while the app does not listen yet, or is warming up.
var startingOutcomes = []nodestats.Outcome{nodestats.NoEndpoint, nodestats.ConnectionRefused, nodestats.Unreachable, nodestats.Timeout,
	"502", "503", "504"}

// siteJudge compares the sites after a rollout with their baseline.
type siteJudge struct {
	Options
	before  []holtapi.CheckedPath
	measure func(ctx context.Context, requests int) ([]holtapi.CheckedPath, error)
	// startTime is how long the new pods may take to listen.
	startTime time.Duration
}

// pathChange is one path before and after the rollout.
type pathChange struct {
	before, after holtapi.CheckedPath
	// samples counts those in after.
	samples int
}

// run takes samples for as long as a path looks worse, and returns a rejection once that is certain.
func (j siteJudge) run(ctx context.Context) error {
	began := time.Now()
	var doubtful []pathChange
	for _, path := range j.before {
		doubtful = append(doubtful, pathChange{before: path})
	}
	isWaiting := false
	for isFirst := true; ; isFirst = false {
		sample, err := j.sample(ctx)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil && isFirst:
			j.say("Warning: the sites could not be checked after the rollout: %v", err)
			return nil
		case err != nil:
			return fmt.Errorf("%s looks worse than before, and could not be checked again: %w; deploy again", doubtful[0].name(), err)
		}
		mayBeStarting := time.Since(began) < j.startTime
		var remaining []pathChange
		var starting, worse []string
		for _, c := range addSample(doubtful, sample) {
			switch {
			case mayBeStarting && c.looksLikeAStart():
				starting = append(starting, c.name())
				remaining = append(remaining, pathChange{before: c.before})
			case c.compare() > guard.Suspicious:
				worse = append(worse, c.String())
			case c.samples < maxSamples:
				remaining = append(remaining, c)
			default:
				j.say("Warning: a site may work worse than before, but there were too few requests to be sure: %s", c)
			}
		}
		if len(worse) > 0 {
			return rejection{error: fmt.Errorf("the sites work worse than before: %s; check the services' logs, fix the problem and deploy again",
				strings.Join(worse, "; "))}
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

// addSample returns the paths that look worse even with the sample.
func addSample(changes []pathChange, sample []holtapi.CheckedPath) []pathChange {
	for i, c := range changes {
		changes[i].samples++
		at := slices.IndexFunc(sample, func(path holtapi.CheckedPath) bool { return path.Target == c.before.Target })
		if at >= 0 {
			changes[i].after = sample[at].Plus(c.after)
		}
	}
	return slices.DeleteFunc(changes, func(c pathChange) bool { return c.compare() == guard.NoWorse })
}

func (c pathChange) compare() guard.Comparison { return max(c.compareOwn(), c.compareVisitors()) }

func (c pathChange) compareOwn() guard.Comparison {
	before := c.before.Own
	after := c.after.Own
	result := guard.Compare(after, before)
	alwaysServed := before.Total > 0 && before.Served() == before.Total
	switch {
	case !alwaysServed || after.Total == 0 || after.Served() > 0:
		return result
	case after.Total >= minDeadRequests:
		return max(result, guard.FailsMore)
	}
	return max(result, guard.Suspicious)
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

func (c pathChange) name() string {
	return cmp.Or(c.before.Host, strings.ToLower(c.before.Kind)+"/"+c.before.Name+" at ") + c.before.Path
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
