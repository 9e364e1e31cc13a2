package scheduler

import (
	"cmp"
	"container/heap"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/backoff"
)

// podBackoff sets the delay before an unschedulable pod is tried again.
var podBackoff = backoff.Policy{First: time.Second, Max: 10 * time.Second}

// maxParkTime is the time after which a parked pod is tried again without any event, in case a filter's wakes are incomplete.
const maxParkTime = 5 * time.Minute

// waiting is a pod that has no node.
//
//	active --taken--> (placed, or) failed --> parked --event that could help--> backoff --time is over--> active
type waiting struct {
	pod      *corev1.Pod
	attempts int
	failed   time.Time // when it was tried last
	wakes    event     // the events that could help the parked pod
	ready    time.Time // when it becomes active
	active   bool
	gone     bool // it has left the queue, but may still be in the heap

	provisioning   provisioning
	resourceClaims []fsm.Key // a change of one of them wakes the pod
	awaited        []fsm.Key // see volumes.awaited; a change of one of them ends the pod's backoff
	slowSearch     bool      // its search for devices needs the background
}

// queue holds all pending pods. The active ones are ordered by priority, then age, then name.
type queue struct {
	pods   map[podKey]*waiting
	active activeHeap
	idle   map[podKey]*waiting // the pods that are parked or in backoff
	// claimants are the idle pods that have ResourceClaims.
	claimants map[podKey]*waiting
	// nominated are the pods that have a nominatedNodeName.
	nominated map[podKey]*corev1.Pod
	first     time.Time // the earliest time at which an idle pod becomes active; zero for never
}

func newQueue() queue {
	return queue{pods: map[podKey]*waiting{}, idle: map[podKey]*waiting{}, claimants: map[podKey]*waiting{},
		nominated: map[podKey]*corev1.Pod{}}
}

// set adds or updates a pod. If the update could make the pod fit, the pod stops waiting for an event.
func (q *queue) set(pod *corev1.Pod, now time.Time) {
	k := keyOf(pod)
	w := q.pods[k]
	if w != nil && w.pod.UID == pod.UID {
		old := w.pod
		w.pod = pod
		q.note(k, pod)
		if idle := q.idle[k]; idle != nil && !sameDemand(old, pod) {
			q.backoff(idle, now)
		}
		return
	}
	q.drop(k)
	w = &waiting{pod: pod}
	q.pods[k] = w
	q.note(k, pod)
	q.activate(w)
}

func (q *queue) note(k podKey, pod *corev1.Pod) {
	if pod.Status.NominatedNodeName != "" {
		q.nominated[k] = pod
	} else {
		delete(q.nominated, k)
	}
}

// sameDemand reports whether two states of a pod ask the same of the scheduler.
func sameDemand(a, b *corev1.Pod) bool {
	return equality.Semantic.DeepEqual(a.Spec, b.Spec) && equality.Semantic.DeepEqual(a.Labels, b.Labels) &&
		equality.Semantic.DeepEqual(a.Status.ResourceClaimStatuses, b.Status.ResourceClaimStatuses) &&
		equality.Semantic.DeepEqual(a.Status.ExtendedResourceClaimStatus, b.Status.ExtendedResourceClaimStatus)
}

func (q *queue) drop(k podKey) {
	if w := q.pods[k]; w != nil {
		w.gone = true
		delete(q.pods, k)
		delete(q.idle, k)
		delete(q.claimants, k)
		delete(q.nominated, k)
	}
}

func (q *queue) activate(w *waiting) {
	w.active = true
	delete(q.idle, keyOf(w.pod))
	delete(q.claimants, keyOf(w.pod))
	heap.Push(&q.active, w)
}

// take removes and returns the first active pod, or nil.
func (q *queue) take() *waiting {
	for len(q.active) > 0 {
		if w := heap.Pop(&q.active).(*waiting); !w.gone {
			w.active = false
			return w
		}
	}
	return nil
}

// park makes an unschedulable pod wait for one of the events in wakes.
func (q *queue) park(w *waiting, wakes event, now time.Time) {
	w.attempts++
	w.failed = now
	q.postpone(w, wakes, now)
}

// postpone makes a pod wait for one of the events in wakes, without counting a failure.
func (q *queue) postpone(w *waiting, wakes event, now time.Time) {
	w.wakes = wakes
	q.idle[keyOf(w.pod)] = w
	if len(w.resourceClaims) > 0 {
		q.claimants[keyOf(w.pod)] = w
	}
	q.at(w, now.Add(maxParkTime))
}

// retry adds a pod whose binding or provisioning has failed, or whose devices were deallocated. It becomes active after its backoff.
func (q *queue) retry(w *waiting, now time.Time) {
	q.pods[keyOf(w.pod)] = w
	q.park(w, 0, now)
	q.backoff(w, now)
}

// at schedules an idle pod to become active at t.
func (q *queue) at(w *waiting, t time.Time) {
	w.ready = t
	if q.first.IsZero() || t.Before(q.first) {
		q.first = t
	}
}

// wake starts the backoff of the parked pods that the events could help, and activates the pods whose time has come.
func (q *queue) wake(what event, now time.Time) {
	if what != 0 {
		for _, w := range q.idle {
			if w.wakes&what != 0 {
				q.backoff(w, now)
			}
		}
	}
	if q.first.IsZero() || q.first.After(now) {
		return
	}
	q.first = time.Time{}
	for _, w := range q.idle {
		if w.ready.After(now) {
			q.at(w, w.ready)
		} else {
			q.activate(w)
		}
	}
}

func (q *queue) backoff(w *waiting, now time.Time) {
	w.wakes = 0
	delay := podBackoff.After(max(1, w.attempts))
	if at := w.failed.Add(delay); at.After(now) {
		q.at(w, at)
	} else {
		q.activate(w)
	}
}

// activeHeap implements heap.Interface.
type activeHeap []*waiting

func (h activeHeap) Len() int      { return len(h) }
func (h activeHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *activeHeap) Push(x any)   { *h = append(*h, x.(*waiting)) }

func (h activeHeap) Less(i, j int) bool {
	a := h[i].pod
	b := h[j].pod
	return cmp.Or(cmp.Compare(priority(b), priority(a)), a.CreationTimestamp.Compare(b.CreationTimestamp.Time),
		cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name)) < 0
}

func (h *activeHeap) Pop() any {
	last := len(*h) - 1
	x := (*h)[last]
	*h = (*h)[:last]
	return x
}

func priority(p *corev1.Pod) int32 {
	if p.Spec.Priority == nil {
		return 0
	}
	return *p.Spec.Priority
}
