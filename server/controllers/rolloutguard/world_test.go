package rolloutguard

import (
	"errors"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/server/collector"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

const (
	served nodestats.Outcome = ""
	// hangs is the outcome of a request that never ends.
	hangs nodestats.Outcome = "hangs"
)

// request is what a simulated program sees. A visitor's has no path.
type request struct {
	path string
	// age is the time since the pod became ready.
	age    time.Duration
	random *rand.Rand
}

type program func(request) nodestats.Outcome

func always(outcome nodestats.Outcome) program {
	return func(request) nodestats.Outcome { return outcome }
}

func sometimes(chance float64, outcome nodestats.Outcome) program {
	return func(r request) nodestats.Outcome {
		if r.random.Float64() < chance {
			return outcome
		}
		return served
	}
}

// startsWith answers with the outcome while the pod is younger than the given age.
func startsWith(outcome nodestats.Outcome, age time.Duration, then program) program {
	return func(r request) nodestats.Outcome {
		if r.age < age {
			return outcome
		}
		return then(r)
	}
}

// at answers one path differently.
func at(path string, there, elsewhere program) program {
	return func(r request) nodestats.Outcome {
		if r.path == path {
			return there(r)
		}
		return elsewhere(r)
	}
}

// world plays the store, the proxies and the clock for the evidence of one trial.
type world struct {
	trial
	random             *rand.Rand
	newer, older       program
	paths              []string
	visitorsPerSecond  float64
	backgroundErrors   float64
	hasAffinity        bool
	hasOutage          bool
	agentsCannotCheck  bool
	hasOldAgents       bool // the visitors come through agents of v0.4.0
	silent             []string
	events             map[time.Duration][]func()
	evidence           *evidence
	elapsed            time.Duration
	readyAt            map[string]time.Duration
	pods               int
	traffic            map[netip.Addr]collector.Endpoint
	hangingSince       map[netip.Addr][]time.Duration
	checksSent, failed int
}

// step is the resolution of the world's clock, and of the times of its events.
const step = 50 * time.Millisecond

// newWorld returns a default trial of a healthy release, beside three old pods, on a site without visitors.
func newWorld(seed uint64) *world {
	w := &world{
		random: rand.New(rand.NewPCG(seed, 78)), newer: always(served), older: always(served), paths: []string{"/"},
		events: map[time.Duration][]func(){}, evidence: &evidence{}, readyAt: map[string]time.Duration{},
		traffic: map[netip.Addr]collector.Endpoint{}, hangingSince: map[netip.Addr][]time.Duration{},
	}
	w.deployment = &appsv1.Deployment{}
	w.deployment.Annotations = map[string]string{guard.Annotation: guard.Automatic}
	w.deployment.Spec.ProgressDeadlineSeconds = new(int32(600))
	w.set = &appsv1.ReplicaSet{Spec: appsv1.ReplicaSetSpec{Replicas: new(int32(1))}}
	w.set.Namespace = "shop"
	w.set.Name = "web-2"
	w.set.Annotations = map[string]string{guard.StateAnnotation: string(guard.Trying)}
	w.pod = w.startPod()
	w.scale(3)
	return w
}

func (w *world) startPod() member {
	w.pods++
	address := netip.AddrFrom4([4]byte{10, 0, byte(w.pods / 256), byte(w.pods)})
	pod := &corev1.Pod{}
	pod.Name = address.String()
	pod.Spec.NodeName = "node-" + pod.Name
	ct.SetReady(pod, true, time.Time{})
	w.readyAt[pod.Name] = w.elapsed
	return member{pod, []netip.Addr{address}}
}

func (w *world) scale(replicas int) {
	w.oldPods = slices.Clone(w.oldPods[:min(replicas, len(w.oldPods))])
	for len(w.oldPods) < replicas {
		w.oldPods = append(w.oldPods, w.startPod())
	}
}

// after schedules an event.
func (w *world) after(delay time.Duration, event func()) {
	when := (w.elapsed + delay).Truncate(step)
	w.events[when] = append(w.events[when], event)
}

func (w *world) changeLeader() { w.evidence = &evidence{} }

func (w *world) turnChecksOff() { w.deployment.Annotations[guard.ChecksAnnotation] = "false" }

// loseNewPod lets its node fail. That is noticed after some seconds, and another pod starts.
func (w *world) loseNewPod() {
	if w.pod.Pod == nil {
		return
	}
	w.silent = []string{w.pod.Spec.NodeName}
	w.after(4*time.Second, func() {
		w.silent = nil
		w.pod = member{}
	})
	w.after(5*time.Second, func() { w.pod = w.startPod() })
}

// crash restarts the new pod's container.
func (w *world) crash(reason string) {
	status := corev1.ContainerStatus{Name: "web", RestartCount: lifeOf(w.pod).restarts + 1}
	status.LastTerminationState.Terminated = &corev1.ContainerStateTerminated{ExitCode: 3, Reason: reason, Message: "no such file"}
	w.pod.Pod = w.pod.DeepCopy()
	w.pod.Status.ContainerStatuses = []corev1.ContainerStatus{status}
	w.readyAt[w.pod.Name] = w.elapsed
}

func (w *world) answer(pod member, path string) nodestats.Outcome {
	run := w.older
	if pod.Pod == w.pod.Pod {
		run = w.newer
	}
	if slices.Contains(w.silent, pod.Spec.NodeName) {
		return []nodestats.Outcome{nodestats.Unreachable, nodestats.Timeout}[w.random.IntN(2)]
	}
	outcome := run(request{path, w.elapsed - w.readyAt[pod.Name], w.random})
	if outcome != nodestats.ConnectionRefused && (w.hasOutage || w.random.Float64() < w.backgroundErrors) {
		return "500"
	}
	return outcome
}

// visit sends one visitor's request to a pod.
func (w *world) visit(pod member) {
	address := pod.addresses[0]
	outcome := w.answer(pod, "")
	if outcome == hangs {
		w.hangingSince[address] = append(w.hangingSince[address], w.elapsed)
		return
	}
	endpoint := w.traffic[address]
	endpoint.Traffic.Total++
	if outcome != served && !w.hasOldAgents {
		endpoint.Traffic.Outcomes.Add(nodestats.Outcomes{outcome: 1})
	}
	if outcome.IsFailure() {
		endpoint.Traffic.Failed++
		w.failed++
	}
	w.traffic[address] = endpoint
}

// sendVisitors sends those of one step, which arrive at random.
func (w *world) sendVisitors() {
	for due := w.random.ExpFloat64(); due < w.visitorsPerSecond*step.Seconds(); due += w.random.ExpFloat64() {
		pods := w.readyOldPods()
		if w.pod.isReady() && (!w.hasAffinity || len(pods) == 0) {
			pods = append(pods, w.pod)
		}
		if len(pods) > 0 {
			w.visit(pods[w.random.IntN(len(pods))])
		}
	}
}

func (w *world) collect() collector.TrafficRound {
	round := collector.TrafficRound{Endpoints: w.traffic, Silent: w.silent}
	for address, times := range w.hangingSince {
		endpoint := round.Endpoints[address]
		endpoint.Waiting = uint64(len(times))
		old, _ := slices.BinarySearch(times, w.elapsed-collector.HangTime)
		endpoint.Hanging = uint64(old)
		round.Endpoints[address] = endpoint
	}
	w.traffic = map[netip.Addr]collector.Endpoint{}
	return round
}

func (w *world) check(check nodestats.Check) (results []nodestats.CheckResult, err error) {
	if w.agentsCannotCheck {
		return nil, errors.New("no node can send requests")
	}
	w.checksSent++
	for _, pod := range append(w.readyOldPods(), w.pod) {
		for _, path := range w.paths {
			if !slices.Contains(check.Pods, pod.addresses[0]) {
				continue
			}
			result := nodestats.CheckResult{Target: nodestats.Target{Host: "shop.test", Path: path}, Pod: pod.addresses[0], Outcome: w.answer(pod, path)}
			if result.Outcome == hangs {
				result.Outcome = nodestats.Timeout
			}
			if result.Outcome != nodestats.NoRoute {
				results = append(results, result)
			}
		}
	}
	return results, nil
}

// run does what the controller does, until there is a verdict or an hour has passed.
func (w *world) run() verdict {
	start := time.Unix(1e9, 0)
	for ; w.elapsed < time.Hour; w.elapsed += step {
		for _, event := range w.events[w.elapsed] {
			event()
		}
		w.sendVisitors()
		e := w.evidence
		isRoundDue := w.elapsed%trafficInterval == 0
		isNew := e.now.IsZero() || len(w.events[w.elapsed]) > 0
		if !isRoundDue && !isNew && !w.isCheckDue(start.Add(w.elapsed)) {
			continue
		}
		if e.now.IsZero() {
			w.collect() // a subscriber's first round has no finished requests
		}
		e.observe(w.trial, start.Add(w.elapsed))
		if isRoundDue {
			e.addTraffic(w.collect())
		}
		if round, isDue := e.beginCheck(); isDue {
			results, err := w.check(round.Check)
			e.addChecks(round, results, err)
		}
		v := e.judge()
		w.set.Annotations = w.annotations(v)
		if v.state != "" {
			return v
		}
	}
	return verdict{}
}

func (w *world) isCheckDue(now time.Time) bool {
	due, isWanted := w.evidence.nextCheck()
	return isWanted && !now.Before(due)
}
