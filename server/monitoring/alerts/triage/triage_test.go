package triage

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
)

const tick = 10 * time.Second

var epoch = time.Date(2027, 1, 2, 3, 0, 0, 0, time.UTC)

// scene drives a Watch with a fake clock, and records each message as a line such as "50s firing shop/web".
type scene struct {
	t         *testing.T
	watch     *Watch
	now       time.Time
	covers    func(string) bool
	unchecked map[string]bool
	isDown    bool // the receiver
	attempts  int
	messages  []string
	last      []holtapi.Alert
}

func newScene(t *testing.T) *scene {
	return &scene{t: t, watch: NewWatch(nil, 0), now: epoch, covers: func(string) bool { return true }}
}

// pass observes the same problems every ten seconds.
func (s *scene) pass(d time.Duration, problems ...holtapi.Problem) {
	for end := s.now.Add(d); s.now.Before(end); s.now = s.now.Add(tick) {
		s.watch.Observe(Observation{Time: s.now, Problems: problems, Covers: s.covers, Unchecked: s.unchecked})
		alerts := s.watch.Next()
		if len(alerts) == 0 {
			continue
		}
		s.attempts++
		if s.isDown {
			s.watch.Failed(alerts, s.now, 0)
			continue
		}
		s.watch.Delivered(alerts, s.now)
		var parts []string
		for _, alert := range alerts {
			parts = append(parts, fmt.Sprint(alert.State, " ", alert.ID))
		}
		s.messages = append(s.messages, fmt.Sprint(s.now.Sub(epoch), " ", strings.Join(parts, ", ")))
		s.last = alerts
	}
}

// changeLeader keeps only what is stored.
func (s *scene) changeLeader() {
	stored, err := json.Marshal(s.watch.Ledger)
	testkit.Must(s.t, err)
	var ledger Ledger
	testkit.Must(s.t, json.Unmarshal(stored, &ledger))
	s.watch = NewWatch(ledger, 0)
}

func (s *scene) expect(want ...string) {
	s.t.Helper()
	if diff := cmp.Diff(want, s.messages); diff != "" {
		s.t.Errorf("messages (-want +got):\n%s", diff)
	}
}

// problem takes an ID such as shop/web, or /node for a cluster-wide problem.
func problem(id string, level holtapi.Level) holtapi.Problem {
	namespace, object, _ := strings.Cut(id, "/")
	return holtapi.Problem{ID: id, Namespace: namespace, Object: object, Level: level, Reason: "is broken"}
}

func causedBy(cause string, p holtapi.Problem) holtapi.Problem {
	p.CausedBy = cause
	return p
}

func since(t time.Time, p holtapi.Problem) holtapi.Problem {
	p.Since = t
	return p
}

func advisory(p holtapi.Problem) holtapi.Problem {
	p.Advisory = true
	return p
}

var (
	web     = problem("shop/web", holtapi.LevelDown)
	node    = problem("/node", holtapi.LevelDown)
	webRisk = problem("shop/web", holtapi.LevelAtRisk)
)

func TestALastingProblemIsSentOnceAndResolvedOnce(t *testing.T) {
	s := newScene(t)
	s.pass(time.Hour, web)
	s.pass(time.Hour)
	s.expect("50s firing shop/web", "1h1m0s resolved shop/web")
	if got := s.last[0]; !got.Since.Equal(epoch) || !got.Until.Equal(epoch.Add(time.Hour)) || got.Reason != web.Reason {
		t.Errorf("the resolved alert is %+v", got)
	}
}

func TestOrdinaryWorkSendsNothing(t *testing.T) {
	s := newScene(t)
	cordoned := advisory(problem("/node", holtapi.LevelDegraded))
	s.pass(10*time.Minute, problem("shop/web", holtapi.LevelProgressing), cordoned)
	s.pass(10*time.Second, since(epoch, web))
	for i := range 3 {
		s.pass(40*time.Second, problem(fmt.Sprint("/server-", i), holtapi.LevelDown), problem("/versions", holtapi.LevelAtRisk))
		s.changeLeader()
	}
	// The brief outage must not count the time in which the app was only at risk.
	risk := since(s.now, webRisk)
	s.pass(3*time.Minute, risk)
	s.pass(30*time.Second, since(risk.Since, web))
	s.pass(time.Minute, risk)
	s.pass(10 * time.Minute)
	s.expect()
}

func TestWhenAProblemIsDue(t *testing.T) {
	for want, p := range map[string]holtapi.Problem{
		"10s":  since(epoch.Add(-time.Hour), web),
		"20s":  since(epoch.Add(-25*time.Second), web),
		"50s":  since(epoch.Add(time.Hour), web),
		"5m0s": webRisk,
	} {
		s := newScene(t)
		s.pass(time.Hour, p)
		s.expect(want + " firing shop/web")
	}
}

func lostNode() []holtapi.Problem {
	return []holtapi.Problem{causedBy("/node", web), causedBy("shop/web", problem("shop/site", holtapi.LevelDown)),
		causedBy("/node", problem("blog/db", holtapi.LevelDegraded)), causedBy("/node", problem("/server", holtapi.LevelDown)), node}
}

func TestALostNodeIsOneMessage(t *testing.T) {
	s := newScene(t)
	s.pass(10*time.Second, problem("/server", holtapi.LevelDown))
	s.pass(10*time.Minute-10*time.Second, lostNode()...)
	if got := s.last[0]; got.AffectedCount != 4 || got.Affected[0].Object != "web" {
		t.Errorf("affected: %+v", got)
	}
	// The site recovers soon after the node has returned, but web does not.
	s.pass(30*time.Second, since(epoch, web), since(epoch, problem("shop/site", holtapi.LevelDown)))
	s.pass(10*time.Minute, since(epoch, web))
	s.expect("1m0s firing /node", "10m50s firing shop/web", "11m0s resolved /node")
}

func TestACauseThatSendsNothingHidesNothing(t *testing.T) {
	for _, cause := range []holtapi.Problem{advisory(node), problem("/node", holtapi.LevelProgressing), problem("/other", holtapi.LevelProgressing)} {
		s := newScene(t)
		s.pass(time.Hour, causedBy("/node", web), cause)
		s.expect("50s firing shop/web")
	}
	s := newScene(t)
	s.pass(time.Hour, causedBy("/node", web), problem("/node", holtapi.LevelAtRisk))
	s.expect("50s firing /node")

	s = newScene(t)
	s.pass(time.Hour, causedBy("/node", web), causedBy("shop/web", node))
	s.expect("50s firing shop/web, firing /node")
}

func TestALimitedReceiverHearsOfItsOwnAppsInOneMessage(t *testing.T) {
	s := newScene(t)
	s.covers = func(namespace string) bool { return namespace == "shop" }
	s.pass(40*time.Second, lostNode()...)
	s.pass(time.Hour, append(lostNode(), causedBy("/node", problem("shop/late", holtapi.LevelDegraded)))...)
	s.expect("50s firing shop/web, firing shop/late")
	if got := s.last[0].Affected; len(got) != 1 || got[0].Object != "site" {
		t.Errorf("affected: %+v", got)
	}
}

func TestProblemsThatBeginTogetherAreOneDigest(t *testing.T) {
	s := newScene(t)
	db := problem("shop/db", holtapi.LevelDegraded)
	s.pass(10*time.Second, db)
	s.pass(time.Hour, db, web)
	s.expect("1m0s firing shop/web, firing shop/db")
}

func TestAStreamOfProblemsIsThrottledButComplete(t *testing.T) {
	s := newScene(t)
	var problems []holtapi.Problem
	for i := range 180 {
		problems = append(problems, problem(fmt.Sprint("shop/app-", i), holtapi.LevelDown))
		s.pass(20*time.Second, problems...)
	}
	s.pass(2*time.Minute, problems...)
	if len(s.messages) > messageBurst+62 || s.watch.Ledger.Open() != len(problems) {
		t.Errorf("%d messages about %d problems", len(s.messages), s.watch.Ledger.Open())
	}
}

func TestAFlappingAppDoesNotFlood(t *testing.T) {
	s := newScene(t)
	for range 100 {
		s.pass(2*time.Minute, web)
		s.pass(3 * time.Minute)
		if s.now.Sub(epoch) == time.Hour {
			s.changeLeader()
		}
	}
	s.pass(24 * time.Hour)
	// A day later, the app counts as steady again.
	s.pass(2*time.Minute, web)
	s.pass(3 * time.Minute)
	s.expect("50s firing shop/web", "3m0s resolved shop/web", "5m50s firing shop/web", "8h27m0s resolved shop/web",
		"32h20m50s firing shop/web", "32h23m0s resolved shop/web")
}

func TestChangesOfTheLevel(t *testing.T) {
	s := newScene(t)
	s.pass(10*time.Minute, webRisk)
	s.pass(10*time.Minute, web)
	s.pass(10*time.Minute, problem("shop/web", holtapi.LevelDegraded))
	s.pass(10*time.Minute, problem("shop/web", holtapi.LevelProgressing))
	s.pass(10*time.Minute, webRisk)
	s.pass(10*time.Minute, web)
	s.pass(5*time.Minute, webRisk)
	s.expect("5m0s firing shop/web", "10m50s worse shop/web", "41m0s improved shop/web", "50m50s worse shop/web")

	s = newScene(t)
	s.pass(time.Minute, problem("shop/web", holtapi.LevelDegraded))
	s.pass(time.Hour, web)
	s.expect("50s firing shop/web", "10m50s worse shop/web")
}

func TestANewLeaderNeitherRepeatsNorForgets(t *testing.T) {
	s := newScene(t)
	s.pass(5*time.Minute, web, node)
	s.changeLeader()
	s.pass(90 * time.Second) // it has no samples yet
	s.pass(210*time.Second, web, node)
	s.changeLeader()
	s.pass(time.Hour, node)
	s.expect("50s firing shop/web, firing /node", "12m0s resolved shop/web")
}

func TestWhatIsUnknownIsNotResolved(t *testing.T) {
	s := newScene(t)
	backup := problem("/server/s2", holtapi.LevelFailed)
	s.pass(5*time.Minute, web, backup)
	s.unchecked = map[string]bool{"server/s2": true}
	s.pass(10 * time.Second)
	s.watch.Interrupt()
	s.now = epoch.Add(time.Hour)
	s.pass(time.Hour)
	s.expect("50s firing shop/web, firing /server/s2", "1h1m0s resolved shop/web")
}

func TestASilenceOnlyPostpones(t *testing.T) {
	s := newScene(t)
	s.pass(5*time.Minute, web)
	s.covers = func(string) bool { return false }
	s.pass(10*time.Minute, problem("shop/brief", holtapi.LevelDown))
	s.pass(45*time.Minute, node)
	s.covers = func(string) bool { return true }
	s.pass(time.Hour, node)
	s.expect("50s firing shop/web", "1h0m0s resolved shop/web", "1h0m50s firing /node")
}

func TestADeadReceiverIsRetriedWithinBoundsAndChangesNoLedger(t *testing.T) {
	s := newScene(t)
	s.isDown = true
	s.pass(10*time.Minute, web, node)
	s.pass(110*time.Minute, node)
	if s.attempts < 24 || s.attempts > 30 || len(s.watch.Ledger) != 0 {
		t.Errorf("%d attempts in two hours, and the ledger is %v", s.attempts, s.watch.Ledger)
	}
	s.isDown = false
	s.watch.RetryNow()
	s.pass(time.Hour, node)
	s.expect("2h0m0s firing /node, resolved shop/web")
	if !s.last[1].Missed {
		t.Error("the problem that came and went is not marked as missed")
	}
}

func TestOneNamespaceCannotFillTheLedger(t *testing.T) {
	s := newScene(t)
	var problems []holtapi.Problem
	for i := range 2 * maxOpenNamespaced {
		problems = append(problems, problem(fmt.Sprint("spam/app-", i), holtapi.LevelDown))
	}
	s.pass(time.Minute, problems...)
	s.pass(time.Minute, slices.Concat(problems, []holtapi.Problem{web, node})...)
	if got := s.watch.Ledger.Open(); got != maxOpenPerNamespace+2 || len(s.messages) != 2 {
		t.Errorf("%d open problems after %d messages", got, len(s.messages))
	}
}

func TestAnEndThatWasNotSeenHasNoTime(t *testing.T) {
	for name, lookAway := range map[string]func(*scene){
		"a new leader":    (*scene).changeLeader,
		"an interruption": func(s *scene) { s.watch.Interrupt() },
		"an unchecked object": func(s *scene) {
			s.unchecked = map[string]bool{web.Object: true}
			s.pass(time.Minute)
			s.unchecked = nil
		},
	} {
		s := newScene(t)
		s.pass(time.Hour, web)
		lookAway(s)
		firstMissing := s.now
		s.pass(3 * time.Minute)
		if got := s.last[0]; got.State != holtapi.AlertResolved || !got.Until.IsZero() || got.OverBy.Before(firstMissing) || got.OverBy.After(s.now) {
			t.Errorf("after %s, the alert is %+v", name, got)
		}
	}
}

func TestANewLeaderKnowsAnEndThatItHasSeen(t *testing.T) {
	s := newScene(t)
	s.pass(time.Hour, web)
	s.changeLeader()
	s.pass(time.Hour, web)
	s.pass(time.Hour)
	if got := s.last[0]; !got.Until.Equal(epoch.Add(2*time.Hour)) || !got.OverBy.IsZero() {
		t.Errorf("the alert is %+v", got)
	}
}

func TestARestartedLeaderWaitsForTheVisitorsOfAQuietSite(t *testing.T) {
	s := newScene(t)
	site := web
	site.Observed = true
	s.pass(5*time.Minute, site)
	s.changeLeader()
	s.pass(5 * time.Minute)
	s.pass(5*time.Minute, site)
	s.changeLeader()
	s.pass(time.Hour)
	s.expect("50s firing shop/web", "25m0s resolved shop/web")
}

func TestASiteIsNotResolvedWhileItsAppFailsItsRequests(t *testing.T) {
	s := newScene(t)
	s.pass(5*time.Minute, problem("shop/site", holtapi.LevelDown))
	failing := web
	failing.FailingSite = "shop/site"
	s.pass(5*time.Minute, failing)
	s.pass(5 * time.Minute)
	s.expect("50s firing shop/site", "5m50s firing shop/web", "11m0s resolved shop/site, resolved shop/web")
}
