package scheduler

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/volumeutil"
	"github.com/holt-project/holt/server/pdb"
)

const (
	// mostChanges bounds the writes of one plan, which travel in one proposal.
	mostChanges = 1000
	// mostTried bounds how many pods one plan tries, so that the first are not kept waiting for the last.
	mostTried = 500
	// unbound is the key of pods without a node, in the index of pods by node.
	unbound = ""
	budgets = pdb.Resource
)

// watched are the resources that decisions depend on, in the order in which a plan reads their changes.
var watched = []string{"namespaces", "nodes", "pods", budgets,
	volumeutil.Claims, volumeutil.Volumes, volumeutil.Classes, volumeutil.Drivers, capacities, volumeutil.CSINodes, volumeutil.Attachments}

// pass is the key whose one plan places all pods that wait.
var pass = []fsm.Key{{Resource: "scheduler", Name: "pass"}}

// New returns the scheduler. Its state belongs to the loop that runs it.
func New() controllers.Controller { return NewWithWebhooks(func() bool { return false }, nil) }

// NewWithWebhooks is New for a cluster in which bindings may call a webhook, while slowBindings reports true.
// meter may be nil.
func NewWithWebhooks(slowBindings func() bool, meter Meter) controllers.Controller {
	s := &scheduler{slowBindings: slowBindings, profiles: map[string]*Profile{}, stopwatch: stopwatch{meter: meter}}
	for _, p := range Profiles() {
		s.profiles[p.Name] = &p
	}
	s.begin()
	watches := map[string]func(fsm.View, *fsm.Object) []fsm.Key{}
	for _, resource := range watched {
		watches[resource] = s.note
	}
	return controllers.Controller{Name: corev1.DefaultSchedulerName, Watches: watches, Begin: s.begin, Plan: s.plan}
}

// scheduler is the state that one loop keeps from plan to plan.
type scheduler struct {
	profiles map[string]*Profile
	cache    *clusterCache // nil until the first plan
	queue    queue
	changed  map[fsm.Key]bool  // since the last plan
	happened event             // since pods were woken last
	evicted  map[podKey]podKey // the last plan's victims, each with the pod that preempted it

	slowBindings func() bool
	bindings     map[fsm.Key]*binding // by pod
	stopwatch    stopwatch
}

// begin resets the state. The next plan loads it from the view again.
func (s *scheduler) begin() {
	s.cache, s.queue, s.changed, s.happened, s.evicted = nil, newQueue(), map[fsm.Key]bool{}, 0, map[podKey]podKey{}
	s.bindings, s.stopwatch.pods = map[fsm.Key]*binding{}, map[podKey]*timedPod{}
}

func (s *scheduler) note(_ fsm.View, o *fsm.Object) []fsm.Key {
	s.changed[o.Key] = true
	return pass
}

// plan schedules the active pods of the queue. It reads changed objects, and the writes of the last plan, from the view
// again: events only name the keys.
func (s *scheduler) plan(v fsm.View, key fsm.Key, now time.Time) controllers.Plan {
	if key.Resource == "pods" {
		return s.planBinding(v, key, now)
	}
	r := &round{state: s, view: v, now: now, budgets: disruptionBudgets{view: v, now: now}, victims: map[podKey]bool{}}
	r.catchUp()
	s.queue.wake(s.happened, now)
	s.happened = 0
	for tried := 0; len(r.plan.Changes) < mostChanges; tried++ {
		if tried == mostTried {
			r.plan.At(now.Add(time.Nanosecond))
			break
		}
		w := s.queue.take()
		if w == nil {
			break
		}
		r.try(w)
	}
	for _, b := range r.budgets.changed() {
		r.plan.UpdateStatus(budgets, b)
	}
	s.queue.wake(s.happened, now) // a placed pod may help pods that were tried before it
	if len(s.queue.active) > 0 {
		r.plan.At(now.Add(time.Nanosecond))
	} else if !s.queue.first.IsZero() {
		r.plan.At(s.queue.first)
	}
	return r.plan
}

// round is one plan in the making.
type round struct {
	state     *scheduler
	view      fsm.View
	now       time.Time
	plan      controllers.Plan
	nominated []*placed // pending pods, on their nominated nodes
	budgets   disruptionBudgets
	victims   map[podKey]bool // pods that this plan evicts
}

// catchUp brings the cache and the queue to the state of the view.
func (r *round) catchUp() {
	if r.state.cache == nil {
		r.state.cache = load(r.view)
		for o := range r.view.ByIndex("pods", "node", unbound) {
			r.state.changed[o.Key] = true
		}
	}
	r.state.cache.view = r.view
	for _, resource := range watched {
		for k := range r.state.changed {
			if k.Resource == resource {
				r.state.happened |= r.read(k)
			}
		}
	}
	clear(r.state.changed)
	r.checkEvictions()
	for _, pod := range r.state.queue.nominated {
		r.nominate(pod, pod.Status.NominatedNodeName)
	}
	slices.SortFunc(r.nominated, func(a, b *placed) int { return compareKeys(keyOf(a.pod), keyOf(b.pod)) })
}

// read updates the cache and the queue from the view's object at k, and returns the resulting events.
func (r *round) read(k fsm.Key) event {
	switch k.Resource {
	case "namespaces":
		return r.state.cache.setNamespace(r.view, k)
	case "nodes":
		return r.state.cache.setNode(r.view, k)
	case budgets:
		return budgetChanged
	case volumeutil.Claims, volumeutil.Volumes, volumeutil.Classes, volumeutil.Drivers, capacities:
		return storageChanged
	case volumeutil.CSINodes, volumeutil.Attachments:
		return limitsChanged
	}
	if r.state.bindings[k] != nil { // the pod keeps its room until the binding has ended
		return 0
	}
	r.enqueue(k)
	return r.state.cache.setPod(r.view, k)
}

// enqueue adds a pod to the queue if it needs a node, and removes it otherwise.
func (r *round) enqueue(k fsm.Key) {
	if o, ok := r.view.Get(k); ok {
		pod := o.Value.(*corev1.Pod)
		_, ours := r.state.profiles[pod.Spec.SchedulerName]
		switch {
		case !ours || pod.Spec.NodeName != "" || pod.DeletionTimestamp != nil || podrules.HasEnded(pod):
		case len(pod.Spec.SchedulingGates) > 0:
			r.reportGated(pod)
		default:
			r.state.queue.set(pod, r.now)
			r.state.stopwatch.waits(pod)
			return
		}
	}
	r.state.queue.drop(podKey{Namespace: k.Namespace, Name: k.Name})
	r.state.stopwatch.left(r.view, k)
}

// try places one pod, or says why it cannot be and makes room for it if it may.
func (r *round) try(w *waiting) {
	pod, began := w.pod, time.Now()
	nominated := r.nominatedAhead(pod)
	claims := r.state.cache.begin(pod, &w.provisioning).volumes
	if message := w.provisioning.failure(claims); message != "" {
		r.clearNomination(keyOf(pod))
		r.reportUnschedulable(pod, message, "")
		w.attempts = w.provisioning.failures() - 1
		r.state.queue.retry(w, r.now)
		r.state.stopwatch.tried(pod, began, false)
		return
	}
	d := r.state.cache.decide(pod, nominated, r.state.profiles[pod.Spec.SchedulerName])
	r.state.stopwatch.decided(began)
	if d.on != nil {
		if claims.reserve(&r.plan, d.on.obj, &w.provisioning) {
			r.hold(pod, d.on.obj.Name)
			r.state.queue.park(w, storageChanged|nodeGone|nodeLabels, r.now)
			w.attempts, w.failed = 0, time.Time{} // it goes on as soon as its claims are bound
			return
		}
		r.bind(w, d.on)
		r.state.stopwatch.tried(pod, began, true)
		return
	}
	nodeName, message := r.preempt(pod, &d, nominated)
	r.state.queue.park(w, d.wakes, r.now)
	if d.soon || claims.brief() {
		w.attempts, w.failed = 0, time.Time{}
	}
	r.reportUnschedulable(pod, joinSentences(summary(len(r.state.cache.order), d.reasons), message), nodeName)
	r.state.stopwatch.tried(pod, began, false)
}
