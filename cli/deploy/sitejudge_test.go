package deploy

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/holtapi"
)

// answers gives the outcome of a request at some time after the rollout.
type answers func(since time.Duration) nodestats.Outcome

func always(outcome nodestats.Outcome) answers {
	return func(time.Duration) nodestats.Outcome { return outcome }
}

func onlyFor(duration time.Duration, outcome nodestats.Outcome) answers {
	return func(since time.Duration) nodestats.Outcome {
		if since < duration {
			return outcome
		}
		return ""
	}
}

// sampled returns the path after some of Holt's requests, and 50 of its visitors'. Either kind of answers may be nil.
func sampled(own, visitors answers, requests int, since time.Duration) holtapi.CheckedPath {
	path := holtapi.CheckedPath{Target: nodestats.Target{Host: "shop.test", Path: "/"}, Outcomes: nodestats.Outcomes{}}
	tally := func(a answers, count int) (sum guard.Tally) {
		for i := 0; a != nil && i < count; i++ {
			outcome := a(since)
			sum = sum.Plus(guard.TallyOfOne(outcome))
			path.Outcomes[outcome]++
		}
		return sum
	}
	path.Own = tally(own, requests)
	path.Visitors = tally(visitors, 50)
	return path
}

// judged is judgedBy for one path. It also returns when the last sample ended.
func judged(t *testing.T, before holtapi.CheckedPath, own, visitors answers) (result string, took time.Duration) {
	result = judgedBy(t, []holtapi.CheckedPath{before}, func(since time.Duration) ([]holtapi.CheckedPath, error) {
		const duration = 300 * time.Millisecond
		time.Sleep(duration)
		took = since + duration
		return []holtapi.CheckedPath{sampled(own, visitors, sampleRequests, took)}, nil
	})
	return result, took
}

func TestHowTheSitesAreJudged(t *testing.T) {
	works := always("")
	healthy := sampled(works, nil, baselineRequests, 0)
	busy := sampled(works, works, baselineRequests, 0)
	const accepted = "rejected=false <nil>"
	for name, c := range map[string]struct {
		before        holtapi.CheckedPath
		own, visitors answers
		want          string
		seconds       float64
	}{
		"a good release":          {healthy, works, nil, accepted, 0.3},
		"a new login":             {healthy, always(nodestats.Unauthorized), nil, accepted, 0.3},
		"always 500":              {healthy, always("500"), nil, "shop.test/ served 0 of 8 requests (it failed with 500), against 12 of 12 before", 0.85},
		"always 400":              {healthy, always("400"), nil, "failed with 400", 0.85},
		"always 404":              {healthy, always(nodestats.NotFound), nil, "failed with 404", 0.85},
		"500 for a moment":        {healthy, onlyFor(500*time.Millisecond, "500"), nil, accepted, 2},
		"a slow start":            {healthy, onlyFor(20*time.Second, "502"), nil, accepted, 20.5},
		"it never listens":        {healthy, always("502"), nil, "rejected=true", 30.5},
		"a baseline of one":       {sampled(works, nil, 1, 0), always("500"), nil, "rejected=true", 1.5},
		"no result":               {healthy, nil, nil, "Warning: shop.test/ could not be checked", 1.4},
		"only the visitors fail":  {busy, works, always("500"), "served 0 of 50 requests", 0.3},
		"a scanner":               {busy, works, always(nodestats.NotFound), accepted, 0.3},
		"an API without a root":   {sampled(always(nodestats.NotFound), works, baselineRequests, 0), always(nodestats.NotFound), works, accepted, 0.3},
		"an API without visitors": {sampled(always(nodestats.NotFound), works, baselineRequests, 0), always(nodestats.NotFound), nil, "Warning", 1.4},
		"a root that was broken":  {sampled(always("500"), works, baselineRequests, 0), always("500"), works, accepted, 0.3},
	} {
		got, took := judged(t, c.before, c.own, c.visitors)
		if !strings.Contains(got, c.want) || took.Seconds() > c.seconds+0.6 || took.Seconds() < c.seconds-0.6 {
			t.Errorf("%s: want %q after %v s, but got after %s: %s", name, c.want, c.seconds, took, got)
		}
	}
}

func TestBackgroundErrorsRejectNoRelease(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	noisy := func(time.Duration) nodestats.Outcome {
		if random.IntN(100) < 5 {
			return "500"
		}
		return ""
	}
	for i := range 2000 {
		if got, _ := judged(t, sampled(noisy, noisy, baselineRequests, 0), noisy, noisy); strings.Contains(got, "rejected=true") {
			t.Fatalf("release %d: %s", i, got)
		}
	}
}

// judgedBy returns the output and the error of a judge that gets these samples.
func judgedBy(t *testing.T, before []holtapi.CheckedPath, sample func(since time.Duration) ([]holtapi.CheckedPath, error),
	adjustments ...func(*siteJudge)) (result string) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		began := time.Now()
		j := siteJudge{Options: Options{Out: &out}, before: before, startTime: 30 * time.Second}
		j.measure = func(context.Context, int) ([]holtapi.CheckedPath, error) { return sample(time.Since(began)) }
		j.expectsResult = func(nodestats.Target) bool { return true }
		j.stopping = func() []string { return nil }
		j.isNew = func(target nodestats.Target) bool { return target.Name == "new" }
		for _, adjust := range adjustments {
			adjust(&j)
		}
		err := j.run(t.Context())
		_, isRejection := errors.AsType[rejection](err)
		result = fmt.Sprintf("%srejected=%t %v", &out, isRejection, err)
	})
	return result
}

func TestAnUnclearPathDoesNotEndTheWaitForAnother(t *testing.T) {
	quiet := holtapi.CheckedPath{Target: nodestats.Target{Host: "quiet.test"}, Visitors: guard.Tally{Total: 50}}
	got := judgedBy(t, []holtapi.CheckedPath{quiet, sampled(always(""), nil, baselineRequests, 0)}, func(since time.Duration) ([]holtapi.CheckedPath, error) {
		paths := []holtapi.CheckedPath{sampled(always("502"), nil, sampleRequests, since)}
		if since == 0 {
			paths = append(paths, holtapi.CheckedPath{Target: quiet.Target, Visitors: guard.Tally{Total: 2, Failed: 2}})
		}
		return paths, nil
	})
	expect(t, got, "too few requests to be sure: quiet.test", "rejected=true", "shop.test/ served 0")
}

func TestACheckThatFailsPassesNoSiteThatHasFailed(t *testing.T) {
	healthy := []holtapi.CheckedPath{sampled(always(""), nil, baselineRequests, 0)}
	withOutage := func(outcome nodestats.Outcome, from, until time.Duration) string {
		return judgedBy(t, healthy, func(since time.Duration) ([]holtapi.CheckedPath, error) {
			if since >= from && since < until {
				return nil, errors.New("no leader")
			}
			return []holtapi.CheckedPath{sampled(always(outcome), nil, sampleRequests, since)}, nil
		})
	}
	expect(t, withOutage("500", 0, 2*time.Second), "rejected=true")
	expect(t, withOutage("", 0, time.Hour), "could not be checked", "rejected=false <nil>")
	for _, outcome := range []nodestats.Outcome{"500", "502"} {
		expect(t, withOutage(outcome, time.Millisecond, time.Hour), "rejected=false", "no leader; deploy again")
	}
}

// servedFirst serves some requests, and gives all later ones the outcome.
func servedFirst(count int, outcome nodestats.Outcome) answers {
	return func(time.Duration) nodestats.Outcome {
		count--
		if count >= 0 {
			return ""
		}
		return outcome
	}
}

func TestASmallBaselineCondemnsADeadSite(t *testing.T) {
	for _, outcome := range []nodestats.Outcome{"500", nodestats.NotFound} {
		for _, servedBefore := range []int{3, 4} {
			for servedByOldPods := range sampleRequests {
				before := sampled(servedFirst(servedBefore, nodestats.Timeout), nil, 4, 0)
				got, _ := judged(t, before, servedFirst(servedByOldPods, outcome), nil)
				if !strings.Contains(got, "rejected=true") {
					t.Errorf("%d of 4 served before, and %d before only %s: %s", servedBefore, servedByOldPods, outcome, got)
				}
			}
		}
	}
}

func TestARateLimitHidesNoDeadSite(t *testing.T) {
	for servedBefore := 4; servedBefore < baselineRequests; servedBefore++ {
		limited := sampled(servedFirst(servedBefore, "503"), nil, baselineRequests, 0)
		if got, _ := judged(t, limited, always("500"), nil); !strings.Contains(got, "rejected=true") {
			t.Errorf("%d served before, and none after: %s", servedBefore, got)
		}
		if got, _ := judged(t, limited, onlyFor(2*time.Second, "503"), nil); strings.Contains(got, "rejected=true") {
			t.Errorf("%d served before, and all once the limit allows it: %s", servedBefore, got)
		}
	}
}

func TestOldPodsThatStillAnswerPassNoRelease(t *testing.T) {
	const drain = 7 * time.Second
	healthy := []holtapi.CheckedPath{sampled(always(""), nil, baselineRequests, 0)}
	judge := func(outcome nodestats.Outcome, stopTime time.Duration) string {
		sample := func(since time.Duration) ([]holtapi.CheckedPath, error) {
			if since < drain {
				return healthy, nil
			}
			return []holtapi.CheckedPath{sampled(always(outcome), nil, sampleRequests, since)}, nil
		}
		return judgedBy(t, healthy, sample, func(j *siteJudge) {
			began := time.Now()
			j.stopTime = maxStopTime
			j.stopping = func() []string {
				if time.Since(began) < stopTime {
					return []string{"app"}
				}
				return nil
			}
		})
	}
	expect(t, judge("500", drain), "old pods of app", "rejected=true")
	expect(t, judge("500", time.Hour), "rejected=true")
	expect(t, judge("", drain), "rejected=false <nil>")
}

func TestARemovedOrSleepingPathNeedsNoResult(t *testing.T) {
	healthy := []holtapi.CheckedPath{sampled(always(""), nil, baselineRequests, 0)}
	nothing := func(time.Duration) ([]holtapi.CheckedPath, error) { return nil, nil }
	got := judgedBy(t, healthy, nothing, func(j *siteJudge) { j.expectsResult = func(nodestats.Target) bool { return false } })
	expect(t, got, "rejected=false <nil>", "! Warning")
}

func TestAFailedCheckSaysWhatToDo(t *testing.T) {
	healthy := []holtapi.CheckedPath{sampled(always(""), nil, baselineRequests, 0)}
	judge := func(outcome nodestats.Outcome) string {
		sample := func(time.Duration) ([]holtapi.CheckedPath, error) {
			return []holtapi.CheckedPath{sampled(always(outcome), nil, sampleRequests, 0)}, nil
		}
		return judgedBy(t, healthy, sample, func(j *siteJudge) {
			j.probeAdvice = "Add a probe."
			j.logsCommand = "holt project logs app"
		})
	}
	expect(t, judge("502"), "Add a probe.", "holt project logs app")
	expect(t, judge("500"), "! Add a probe.", "holt project logs app")
}

func TestANewPathMustWorkLikeTheOneWhoseRequestsItTakes(t *testing.T) {
	for _, c := range []struct {
		target     nodestats.Target
		outcome    nodestats.Outcome
		isRejected bool
	}{
		{nodestats.Target{Name: "new", Host: "shop.test", Path: "/"}, "500", true},
		{nodestats.Target{Name: "new", Host: "shop.test", Path: "/"}, nodestats.NotFound, true},
		{nodestats.Target{Name: "new", Host: "shop.test", Path: "/api"}, "500", true},
		{nodestats.Target{Name: "new", Host: "shop.test", Path: "/api"}, nodestats.NotFound, false},
		{nodestats.Target{Name: "new", Host: "other.test", Path: "/"}, "500", false},
		{nodestats.Target{Name: "broken-before", Host: "shop.test", Path: "/api"}, "500", false},
	} {
		before := []holtapi.CheckedPath{sampled(always(""), nil, baselineRequests, 0)}
		result := judgedBy(t, before, func(time.Duration) ([]holtapi.CheckedPath, error) {
			path := sampled(always(c.outcome), nil, sampleRequests, 0)
			path.Target = c.target
			return []holtapi.CheckedPath{sampled(always(""), nil, sampleRequests, 0), path}, nil
		})
		expect(t, fmt.Sprint(c, " ", result), fmt.Sprint("rejected=", c.isRejected))
	}
}
