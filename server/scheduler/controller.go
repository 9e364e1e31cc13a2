package scheduler

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/pdb"
	"github.com/holt-project/holt/server/objects/volumeutil"
	"github.com/holt-project/holt/server/scheduler/dra"
)

const (
	// maxChanges bounds the writes of one plan, which travel in one proposal.
	maxChanges = 1000
	// maxPodsPerPlan bounds how many pods one plan tries, so that the first are not kept waiting for the last.
	maxPodsPerPlan = 500
	// unbound is the key of pods without a node, in the index of pods by node.
	unbound = ""
	budgets = pdb.Resource
)

// watched are the resources that decisions depend on, in the order in which a plan reads their changes.
var watched = []string{"namespaces", "nodes", "pods", budgets,
	volumeutil.Claims, volumeutil.Volumes, volumeutil.Classes, volumeutil.Drivers, capacities, volumeutil.CSINodes, volumeutil.Attachments,
	copies.Store, volumeutil.Snapshots, volumeutil.SnapshotContents, dra.Classes, dra.TaintRules, dra.Slices, dra.Claims}

// pass is the key whose plan schedules all pending pods.
var pass = []fsm.Key{{Resource: "scheduler", Name: "pass"}}

// New returns a scheduler for a simulation: each plan waits for its searches for devices. Its state belongs to the loop that
// runs it.
func New() controllers.Controller {
	return newController(func() bool { return false }, nil, blockingLimits)
}

// NewWithWebhooks returns the leader's scheduler. Bindings may call a webhook while slowBindings reports true.
// meter may be nil.
func NewWithWebhooks(slowBindings func() bool, meter Meter) controllers.Controller {
	return newController(slowBindings, meter, leaderLimits)
}

func newController(slowBindings func() bool, meter Meter, limits dra.Limits) controllers.Controller {
	s := &scheduler{slowBindings: slowBindings, profiles: map[string]*Profile{}, stopwatch: stopwatch{meter: meter}, limits: limits}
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
	limits   dra.Limits
	cache    *clusterCache // nil until the first plan
	queue    queue
	changed  map[fsm.Key]bool  // since the last plan
	happened event             // since parked pods were last woken
	evicted  map[podKey]podKey // the last plan's victims, each with the pod that preempted it

	slowBindings func() bool
	bindings     map[fsm.Key]*binding // by pod
	stopwatch    stopwatch
}

// begin resets the state. The next plan loads it from the view again.
func (s *scheduler) begin() {
	s.cache = nil
	s.queue = newQueue()
	s.changed = map[fsm.Key]bool{}
	s.happened = 0
	s.evicted = map[podKey]podKey{}
	s.bindings = map[fsm.Key]*binding{}
	s.stopwatch.pods = map[podKey]*timedPod{}
}

func (s *scheduler) note(_ fsm.View, o *fsm.Object) []fsm.Key {
	s.changed[o.Key] = true
	return pass
}

// plan schedules the active pods of the queue. It reads changed objects, and the writes of the last plan, from the view
// again: watch events carry only the keys.
func (s *scheduler) plan(v fsm.View, key fsm.Key, now time.Time) controllers.Plan {
	if key.Resource == "pods" {
		return s.planBinding(v, key, now)
	}
	r := &round{state: s, view: v, now: now, budgets: disruptionBudgets{view: v, now: now}, victims: map[podKey]bool{}}
	r.catchUp()
	s.queue.wake(s.happened, now)
	s.happened = 0
	for tried := 0; len(r.plan.Changes) < maxChanges; {
		if tried == maxPodsPerPlan {
			r.plan.At(now.Add(time.Nanosecond))
			break
		}
		w := s.queue.take()
		if w == nil {
			break
		}
		if r.try(w) {
			tried++
		}
	}
	s.cache.devices.Write(&r.plan)
	if s.cache.devices.Searching() {
		r.plan.At(now.Add(searchPoll))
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

// round holds the state of one plan while it is being built.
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
		r.state.cache = load(r.view, r.state.limits)
		for o := range r.view.ByIndex("pods", "node", unbound) {
			r.state.changed[o.Key] = true
		}
	}
	r.state.cache.view = r.view
	r.state.cache.diskRoom = nil
	r.state.cache.selected = map[types.UID]string{}
	r.beginDevices()
	for _, resource := range watched {
		for k := range r.state.changed {
			if k.Resource == resource {
				r.state.happened |= r.read(k)
			}
		}
	}
	r.wakeByAwaited()
	clear(r.state.changed)
	r.checkEvictions()
	for _, pod := range r.state.queue.nominated {
		r.nominate(pod, pod.Status.NominatedNodeName)
	}
	slices.SortFunc(r.nominated, func(a, b *placed) int { return compareKeys(keyOf(a.pod), keyOf(b.pod)) })
}

// wakeByAwaited activates the pods whose claim or disk image record has changed. They skip their backoff, because the change is
// likely to be the one that they were waiting for.
func (r *round) wakeByAwaited() {
	if r.state.happened&(storageChanged|copiesChanged) == 0 {
		return
	}
	for _, w := range r.state.queue.idle {
		if slices.ContainsFunc(w.awaited, func(k fsm.Key) bool { return r.state.changed[k] }) {
			w.attempts = 0
			r.state.queue.activate(w)
		}
	}
}

// read updates the cache and the queue from the view's object at k, and returns the resulting events.
func (r *round) read(k fsm.Key) event {
	switch k.Resource {
	case "namespaces":
		return r.state.cache.setNamespace(r.view, k) | copiesChanged
	case "nodes":
		what := r.state.cache.setNode(r.view, k)
		if what != 0 {
			r.state.cache.devices.NodeChanged(k.Name)
		}
		return what
	case budgets:
		return budgetChanged
	case volumeutil.Claims, volumeutil.Volumes, volumeutil.Classes, volumeutil.Drivers, capacities:
		return storageChanged
	case copies.Store, volumeutil.Snapshots, volumeutil.SnapshotContents:
		return copiesChanged
	case volumeutil.CSINodes, volumeutil.Attachments:
		return limitsChanged
	case dra.Classes:
		r.state.cache.devices.Read(k)
		r.state.cache.scores.forget() // a class may provide an extended resource
		return devicesChanged | nodeRoom
	case dra.TaintRules, dra.Slices, dra.Claims:
		if r.state.cache.devices.Read(k) {
			return devicesChanged
		}
		return 0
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
