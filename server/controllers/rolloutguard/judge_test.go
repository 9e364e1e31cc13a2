package rolloutguard

import (
	"regexp"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

type change = func(*world)

func release(p program) change { return func(w *world) { w.newer = p } }
func before(p program) change  { return func(w *world) { w.older = p } }
func both(p program) change {
	return func(w *world) {
		w.newer = p
		w.older = p
	}
}
func load(perSecond float64) change { return func(w *world) { w.visitorsPerSecond = perSecond } }
func paths(all ...string) change    { return func(w *world) { w.paths = all } }
func guarded(value string) change {
	return func(w *world) { w.deployment.Annotations[guard.Annotation] = value }
}
func marked(annotation string) change { return func(w *world) { w.set.Annotations[annotation] = "1" } }
func crash(reason string) change      { return func(w *world) { w.crash(reason) } }
func scale(replicas int) change       { return func(w *world) { w.scale(replicas) } }
func inSecond(second int, event change) change {
	return func(w *world) { w.after(time.Duration(second)*time.Second, func() { event(w) }) }
}

// visits sends a number of requests to the new pod and to an old one.
func visits(toNew, toOld int) change {
	return func(w *world) {
		for range toNew {
			w.visit(w.pod)
		}
		for range toOld {
			w.visit(w.oldPods[0])
		}
	}
}

func TestVerdicts(t *testing.T) {
	const refused = nodestats.ConnectionRefused
	const accept = ".*kubectl annotate -n shop replicaset/web-2 holt.dev/guard-state=Passed --overwrite"
	ok := always(served)
	broken := release(always("500"))
	brokenForVisitors := release(at("", always("500"), ok))
	api := at("/", always(nodestats.NotFound), ok)
	noChecks := (*world).turnChecksOff
	newLeader := (*world).changeLeader
	affinity := func(w *world) { w.hasAffinity = true }
	unready := func(w *world) { ct.SetReady(w.pod.Pod, false, time.Time{}) }
	replaced := func(w *world) { w.pod = w.startPod() }
	noRoom := func(w *world) {
		w.pod = member{}
		w.noRoom = "exceeded quota"
	}
	probed := func(w *world) {
		w.set.Spec.Template.Spec.Containers = []corev1.Container{{ReadinessProbe: &corev1.Probe{}}}
	}
	oldAgents := func(w *world) { w.hasOldAgents = true }
	movedPort := func(w *world) {
		w.older = always(refused)
		w.set.Spec.Template.Spec.Containers = []corev1.Container{{Ports: []corev1.ContainerPort{{ContainerPort: 9090}}}}
	}
	outage := func(w *world) {
		w.hasOutage = true
		w.scale(0)
		w.after(40*time.Second, func() {
			w.hasOutage = false
			w.scale(3)
		})
	}
	for _, c := range []struct {
		name    string
		changes []change
		// The verdict comes within the second that begins at this time.
		second int
		want   string
	}{
		{"good", nil, 3, "Passed: .* without visitors; it served 3 of Holt's own 3"},
		{"good, with visitors", []change{load(50)}, 3, "Passed: 0 of"},
		{"good worker", []change{paths()}, 3, "Passed: .*no site"},
		{"true", []change{guarded("true")}, 3, "Passed"},
		{"a time", []change{guarded("45s"), load(50)}, 45, "Passed"},
		{"a time and broken old pods", []change{guarded("45s"), load(50), before(always("500"))}, 45, "Passed"},
		{"a typo", []change{guarded("yes")}, 60, "Passed"},
		{"finished", []change{unready, marked(composepod.FinishedReplicasAnnotation)}, 0, "Passed: .*finished"},

		{"broken", []change{broken, guarded("1h")}, 1, `Rejected: 10 of Holt's own 10 .*\(GET shop.test/: 500\)`},
		{"broken, with a probe", []change{broken, probed}, 1, `Rejected: .*500\)$`},
		{"broken, with affinity", []change{broken, affinity, load(50)}, 1, "Rejected"},
		{"broken later", []change{guarded("1m"), inSecond(25, broken)}, 33, "Rejected"},
		{"one broken path", []change{paths("/", "/a", "/b", "/c"), release(at("/b", always("502"), ok)), load(500)}, 1, "Rejected: .*shop.test/b: 502"},
		{"a path that slow rounds leave out", []change{paths("/", "/a"), release(at("/a", func(r request) nodestats.Outcome {
			if r.age/quickPause%2 == 1 {
				return nodestats.NoRoute
			}
			return "500"
		}, ok))}, 2, "Rejected: .*shop.test/a"},
		{"broken for visitors", []change{brokenForVisitors, inSecond(1, visits(8, 24))}, 1, "Rejected: 8 of 8 requests to the new pod failed, against 0 of 24"},
		{"a quarter fails", []change{release(at("", sometimes(0.25, "500"), ok)), inSecond(2, visits(20, 60)), inSecond(9, visits(80, 240))}, 9, "Rejected"},
		{"hanging", []change{noChecks, release(always(hangs)), inSecond(1, visits(8, 24))}, 11, "Rejected: .*8 of those failures have had no response"},
		{"long polling", []change{both(at("", always(hangs), ok)), inSecond(1, visits(8, 24))}, 11, "Passed"},

		{"scaled", []change{brokenForVisitors, inSecond(1, visits(4, 12)), inSecond(2, scale(4)), inSecond(9, visits(4, 12))}, 9, "Rejected: 8 of 8"},
		{"replaced", []change{brokenForVisitors, inSecond(1, visits(4, 12)), inSecond(2, replaced), inSecond(9, visits(4, 12))}, 9, "Rejected: 8 of 8"},
		{"too few", []change{brokenForVisitors, inSecond(1, visits(2, 2))}, 120, "Rejected: 2 of 2 .*too few" + accept},
		{"too few for a new leader", []change{brokenForVisitors, inSecond(1, visits(2, 2)), inSecond(5, newLeader)}, 125, "Rejected: .*new leader"},
		{"a new leader", []change{inSecond(2, newLeader)}, 5, "Passed"},
		{"an outage", []change{guarded("10s"), load(20), inSecond(2, outage)}, 51, "Passed"},
		{"both broken", []change{both(always("500")), load(20)}, 15, "Undecided"},
		{"a lost node", []change{load(100), inSecond(1, (*world).loseNewPod)}, 9, "Passed"},
		{"a silent node", []change{func(w *world) { w.silent = []string{"mute"} }}, 15, "Passed: .*did not report their requests: mute"},

		{"slow to listen", []change{release(startsWith(refused, time.Minute, ok)), load(20)}, 62, "Passed: 0 of"},
		{"slow to listen, unchecked", []change{noChecks, release(startsWith(refused, time.Minute, ok)), load(100)}, 60, "Passed: 0 of"},
		{"one port is slower", []change{paths("/", "/a"), release(at("/a", startsWith(refused, time.Minute, ok), ok))}, 62, "Passed"},
		{"never listens", []change{release(always(refused))}, 600, "Rejected: the new pod accepted no connection for 10m"},
		{"stops listening", []change{inSecond(1, release(always(refused)))}, 2, "Rejected: .*refused"},
		{"warms up", []change{release(startsWith("503", 5*time.Second, ok))}, 1, "Rejected: .*readiness probe"},
		{"a slow first answer", []change{release(startsWith(hangs, step, ok))}, 3, "Passed"},
		{"a moved port", []change{before(always(refused)), load(20)}, 3, "Passed"},
		{"an API moves its port", []change{movedPort, release(api)}, 3, "Passed"},
		{"only 404, and old pods that wake slowly", []change{release(api), before(startsWith(refused, time.Minute, ok))}, 61, "Rejected"},
		{"one early visitor, unchecked", []change{paths(), release(startsWith(refused, 2*time.Second, ok)), inSecond(1, visits(1, 1))}, 121, "Undecided: .*while it was starting"},
		{"never listens, unchecked", []change{paths(), release(always(refused)), inSecond(1, visits(1, 1)), inSecond(90, visits(1, 1))}, 601, "Rejected: .*no connection"},
		{"slow to listen, with old agents", []change{oldAgents, release(startsWith(refused, 5*time.Second, ok)), load(100)}, 6, "Passed: 0 of"},
		{"broken for visitors, with old agents", []change{oldAgents, brokenForVisitors, load(100)}, 0, "Rejected"},
		{"broken, on request, with old agents", []change{oldAgents, broken, noChecks, guarded("true"), load(100)}, 0, "Rejected"},
		{"moved paths", []change{before(always(nodestats.NotFound)), load(20)}, 3, "Passed"},
		{"old pods that wake slowly", []change{broken, before(startsWith(refused, time.Minute, ok))}, 61, "Rejected"},
		{"no longer selected", []change{release(always(nodestats.NoRoute))}, 15, "Rejected: the sites lead to the old pods"},

		{"only 400", []change{release(always("400")), load(20)}, 3, "Rejected: .*with 400" + accept},
		{"only a redirect loop", []change{release(always(nodestats.RedirectLoop))}, 3, "Rejected: .*with redirect-loop" + accept},
		{"only 404", []change{release(always(nodestats.NotFound))}, 3, "Rejected: .*with 404" + accept},
		{"an API", []change{both(api)}, 3, "Passed"},
		{"an API whose front page fails", []change{both(at("/", always("500"), ok))}, 3, "Undecided"},
		{"an API without its paths", []change{before(api), release(always(nodestats.NotFound)), inSecond(4, visits(200, 600)), inSecond(1, visits(1, 3))}, 4, "Rejected: .*with 404"},
		{"an API drops its front page", []change{release(api), inSecond(1, visits(0, 1)), inSecond(8, visits(1, 0))}, 8, "Passed"},
		{"hashed assets", []change{release(at("", always(nodestats.NotFound), ok)), load(500)}, 3, "Passed"},

		{"affinity", []change{affinity, load(50)}, 3, "Passed"},
		{"affinity, unchecked", []change{affinity, load(50), noChecks}, 15, "Undecided: .*untested.*turned off"},
		{"affinity, unchecked, on request", []change{affinity, load(50), paths(), guarded("true")}, 120, "Rejected: the visitors have reached only" + accept},
		{"old agents", []change{func(w *world) { w.agentsCannotCheck = true }}, 15, "Passed: .*no node could send"},

		{"one crash", []change{inSecond(1, crash("Error"))}, 21, "Passed"},
		{"two crashes", []change{inSecond(1, crash("Error")), inSecond(15, crash("Error"))}, 15, "Rejected: .*web exited 2 times"},
		{"two pods crash", []change{inSecond(1, crash("Error")), inSecond(2, replaced), inSecond(3, crash("Error"))}, 3, "Rejected: .*exited 2 times"},
		{"no start", []change{crash("StartError"), crash("StartError")}, 0, "Rejected: .*could not start: no such file"},
		{"no memory", []change{crash("OOMKilled")}, 0, "Rejected: .*ran out of memory"},
		{"unready", []change{unready}, 600, "Rejected: the new pod was not ready"},
		{"all unready", []change{unready, scale(0)}, 600, "Undecided: neither"},

		{"repaired", []change{marked(guard.FailedRequestsAnnotation)}, 3, "Passed"},
		{"repaired, unchecked", []change{marked(guard.FailedRequestsAnnotation), noChecks, inSecond(30, visits(5, 0))}, 30, "Passed"},
		{"failed visitors, restarted", []change{marked(guard.FailedVisitorsAnnotation)}, 120, "Rejected: .*earlier trial" + accept},
		{"failed visitors, repaired", []change{marked(guard.FailedVisitorsAnnotation), inSecond(30, visits(5, 0))}, 30, "Passed"},
		{"unproven", []change{marked(guard.FailedRequestsAnnotation), both(api)}, 120, "Rejected: .*earlier trial" + accept},
		{"a repaired worker", []change{marked(guard.FailedPodAnnotation), paths()}, 20, "Passed"},

		{"no room", []change{noRoom}, 2, "Skipped: .*exceeded quota"},
		{"no room, on request", []change{noRoom, guarded("true")}, 600, "Rejected: there was no room"},
		{"no room after a rejection", []change{noRoom, marked(guard.FailedRequestsAnnotation)}, 600, "Rejected"},
		{"no room after a failure", []change{brokenForVisitors, inSecond(1, visits(2, 2)), inSecond(2, noRoom)}, 602, "Rejected"},
	} {
		w := newWorld(1)
		for _, change := range c.changes {
			change(w)
		}
		v := w.run()
		got := string(v.state) + ": " + v.evidence
		if !regexp.MustCompile("^"+c.want).MatchString(got) || int(w.elapsed.Seconds()) != c.second {
			t.Errorf("%s: got %q after %s, want %q in second %d", c.name, got, w.elapsed, c.want, c.second)
		}
	}
}

func TestHoltSendsFewRequestsOfItsOwn(t *testing.T) {
	for _, c := range []struct {
		change change
		most   int
	}{{load(0), 9}, {load(100), minRounds}, {(*world).turnChecksOff, 0}} {
		w := newWorld(1)
		guarded("1m")(w)
		c.change(w)
		if v := w.run(); v.state != guard.Passed || w.checksSent > c.most {
			t.Errorf("%s after %d rounds, want at most %d", v.state, w.checksSent, c.most)
		}
	}
}

func TestARejectionSaysWhichRequestsCanProveTheSpec(t *testing.T) {
	for want, newer := range map[string]program{
		guard.FailedRequestsAnnotation: always("500"),
		guard.FailedVisitorsAnnotation: at("/", always(served), always("500")),
	} {
		w := newWorld(1)
		w.newer = newer
		w.visitorsPerSecond = 20
		if got := w.run(); got.state != guard.Rejected || got.fault != want {
			t.Errorf("got %+v, want the fault %s", got, want)
		}
	}
}
