package rolloutguard

import (
	"context"
	"maps"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/contract/workloads/revisions"
	"github.com/holt-project/holt/server/collector"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/owners"
)

const (
	name        = "rollout-guard"
	deployments = "deployments.apps"
	replicaSets = "replicasets.apps"
	// trafficInterval is the time between two rounds of the visitors' requests.
	trafficInterval = 250 * time.Millisecond
	// maxPlanInterval keeps a trial's clocks running when no evidence arrives.
	maxPlanInterval = time.Second
	// explainAfter is how long a trial runs before it stores what it is waiting for, so that a quick one needs no such write.
	explainAfter = 5 * time.Second
)

// watcher gathers the evidence of all trials.
type watcher struct {
	source collector.TrafficSource
	// inbox gets the key of each trial that has new evidence.
	inbox *controllers.Inbox

	mu     sync.Mutex // guards what follows, including the evidence
	trials map[fsm.Key]*watched
}

// watched is a trial with its subscription.
type watched struct {
	evidence
	began time.Time
	// stop ends the subscription. It is nil while the trial is suspended.
	stop context.CancelFunc
}

// New returns the controller for one term of a leader. Its requests to agents stop when ctx is canceled.
func New(ctx context.Context, source collector.TrafficSource) controllers.Controller {
	w := &watcher{source: source, inbox: controllers.NewInbox(), trials: map[fsm.Key]*watched{}}
	c := newController(func(v fsm.View, key fsm.Key, now time.Time) controllers.Plan { return w.plan(ctx, v, key, now) })
	c.Inbox = w.inbox
	return c
}

func (w *watcher) plan(ctx context.Context, v fsm.View, key fsm.Key, now time.Time) (p controllers.Plan) {
	w.mu.Lock()
	defer w.mu.Unlock()
	t, isTrying := readTrial(v, key)
	isOver := !isTrying || t.isSuspended() && !revisions.IsCurrent(t.set, t.deployment)
	if known := w.trials[key]; known != nil && (isOver || !known.isSame(t)) {
		known.suspend()
		delete(w.trials, key)
	}
	if isOver {
		return p
	}
	if w.trials[key] == nil {
		w.trials[key] = &watched{began: now}
	}
	current := w.trials[key]
	current.observe(t, now)
	result := current.judge()
	if result.state == "" && now.Sub(current.began) < explainAfter {
		result.evidence = ""
	}
	t.record(&p, result)
	if t.isSuspended() {
		current.suspend()
		return p
	}
	p.At(now.Add(maxPlanInterval))
	if result.state == "" {
		w.gather(ctx, key, current, &p)
	}
	return p
}

// gather subscribes to the visitors' requests, and starts a round of Holt's own if one is due.
func (w *watcher) gather(ctx context.Context, key fsm.Key, current *watched, p *controllers.Plan) {
	if current.stop == nil {
		ctx, stop := context.WithCancel(ctx)
		current.stop = stop
		go w.source.FollowTraffic(ctx, current.set.Namespace, trafficInterval, func(round collector.TrafficRound) {
			w.deliver(key, func() { current.addTraffic(round) })
		})
	}
	if round, isDue := current.beginCheck(); isDue {
		go func() {
			results, err := w.source.Check(ctx, round.Check)
			w.deliver(key, func() { current.addChecks(round, results, err) })
		}()
	}
	if due, isWanted := current.nextCheck(); isWanted {
		p.At(due)
	}
}

// deliver adds evidence, and has its trial planned again.
func (w *watcher) deliver(key fsm.Key, add func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	add()
	w.inbox.Add(key)
}

func (w *watched) isSame(t trial) bool {
	return w.set.UID == t.set.UID && w.set.Annotations[revisions.Annotation] == t.set.Annotations[revisions.Annotation]
}

func (w *watched) suspend() {
	if w.stop != nil {
		w.stop()
		w.stop = nil
	}
}

// NewOptimist returns a controller for holt plan, which lets a trial pass as soon as its pod is ready.
func NewOptimist() controllers.Controller {
	plan := func(v fsm.View, key fsm.Key, _ time.Time) (p controllers.Plan) {
		t, isTrying := readTrial(v, key)
		switch {
		case !isTrying:
		case t.pod.isReady():
			t.record(&p, verdict{state: guard.Passed})
		case t.maySkip():
			t.record(&p, t.skip())
		}
		return p
	}
	return newController(plan)
}

// newController also watches pods, because the status of a ReplicaSet does not show that its pod on trial has become ready.
func newController(plan func(fsm.View, fsm.Key, time.Time) controllers.Plan) controllers.Controller {
	watches := map[string]func(fsm.View, *fsm.Object) []fsm.Key{replicaSets: ifTrying, "pods": trialOfPod}
	return controllers.Controller{Name: name, Plan: plan, Watches: watches}
}

func trialOfPod(v fsm.View, pod *fsm.Object) []fsm.Key {
	set := owners.ReplicaSetOf(v, pod.Value.(*corev1.Pod))
	if set == nil || guard.StateOf(set.Annotations) != guard.Trying {
		return nil
	}
	return []fsm.Key{{Resource: replicaSets, Namespace: set.Namespace, Name: set.Name}}
}

func ifTrying(_ fsm.View, o *fsm.Object) []fsm.Key {
	if guard.StateOf(o.Value.GetAnnotations()) != guard.Trying {
		return nil
	}
	return []fsm.Key{o.Key}
}

// annotations returns those of the ReplicaSet, with a verdict.
func (t trial) annotations(v verdict) map[string]string {
	all := maps.Clone(t.set.Annotations)
	delete(all, guard.EvidenceAnnotation)
	delete(all, guard.DoubtAnnotation)
	if v.evidence != "" {
		all[guard.EvidenceAnnotation] = v.evidence
	}
	if v.isInDoubt {
		all[guard.DoubtAnnotation] = "true"
	}
	if v.state == "" {
		return all
	}
	all[guard.StateAnnotation] = string(v.state)
	if t.pod.Pod != nil {
		all[guard.PodAnnotation] = t.pod.Name
	}
	if v.fault != "" {
		all[v.fault] = "true"
	}
	return all
}

// record plans to store a verdict, or what the trial is waiting for.
func (t trial) record(p *controllers.Plan, v verdict) {
	annotations := t.annotations(v)
	if maps.Equal(annotations, t.set.Annotations) {
		return
	}
	next := t.set.DeepCopy()
	next.Annotations = annotations
	p.Update(replicaSets, next)
	switch v.state {
	case "":
	case guard.Rejected:
		p.Report(deployments, t.deployment, corev1.EventTypeWarning, "RolloutRejected", "Rejected replica set "+next.Name+": "+v.evidence)
	case guard.Skipped:
		p.Report(deployments, t.deployment, corev1.EventTypeNormal, "TrialSkipped", "Replica set "+next.Name+" rolls out without a trial: "+v.evidence)
	case guard.Undecided:
		p.Report(deployments, t.deployment, corev1.EventTypeNormal, "RolloutPassed",
			"Replica set "+next.Name+" may roll out, although its trial is undecided: "+v.evidence)
	default:
		p.Report(deployments, t.deployment, corev1.EventTypeNormal, "RolloutPassed", "Replica set "+next.Name+" may roll out: "+v.evidence)
	}
}
