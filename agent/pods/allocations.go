package pods

import (
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/pods/resources"
	"github.com/holt-project/holt/internal/podrules"
)

// allocations tracks the requests that the node has allocated to its pods, and wakes pods whose resize is deferred.
// Package resources does the arithmetic.
type allocations struct {
	allocatable corev1.ResourceList

	mu       sync.Mutex
	complete bool                           // the pods of an earlier agent are counted; guarded by mu
	pods     map[types.UID]resources.Demand // guarded by mu
	deferred map[types.UID]func()           // wakes the pod's worker; guarded by mu
}

func newAllocations(allocatable corev1.ResourceList) *allocations {
	return &allocations{allocatable: allocatable, pods: map[types.UID]resources.Demand{}, deferred: map[types.UID]func(){}}
}

// set records the requests of a pod that has no pending resize.
func (a *allocations) set(pod *corev1.Pod) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.put(pod.UID, resources.Demand{Allocated: podrules.Requests(pod)})
}

// resize allocates the desired requests, or returns why the resize is deferred. For a deferred resize, it calls wake when
// the pod should try again.
func (a *allocations) resize(allocated, desired *corev1.Pod, wake func()) (why string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	uid := desired.UID
	since := a.pods[uid].Since // more exact than the condition, which has whole seconds
	if since.IsZero() {
		since = waitingSince(desired)
	}
	a.deferred[uid] = wake
	a.put(uid, resources.Demand{Allocated: podrules.Requests(allocated), Pending: desired, Since: since})
	if !a.complete {
		return "Node doesn't know all of its pods yet"
	}
	why = resources.Lacks(a.allocatable, a.pods, uid)
	if why == "" {
		a.put(uid, resources.Demand{Allocated: podrules.Requests(desired)})
	}
	return why
}

// cancelResize takes a pod out of the queue.
func (a *allocations) cancelResize(uid types.UID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if d, ok := a.pods[uid]; ok {
		a.put(uid, resources.Demand{Allocated: d.Allocated})
	}
}

// remove frees a pod's resources.
func (a *allocations) remove(uid types.UID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.put(uid, resources.Demand{})
	delete(a.pods, uid)
}

// markComplete allows resizes, now that all pods are counted.
func (a *allocations) markComplete() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.complete = true
	a.wakeOthers("")
}

// put replaces a pod's demand, and wakes the deferred pods if the demand has changed. The caller holds a.mu.
func (a *allocations) put(uid types.UID, d resources.Demand) {
	old := a.pods[uid]
	a.pods[uid] = d
	if d.Pending == nil {
		delete(a.deferred, uid)
	}
	if !apiequality.Semantic.DeepEqual(old.Allocated, d.Allocated) || !apiequality.Semantic.DeepEqual(old.Pending, d.Pending) {
		a.wakeOthers(uid)
	}
}

// wakeOthers wakes all deferred pods but one. The caller holds a.mu.
func (a *allocations) wakeOthers(except types.UID) {
	for uid, wake := range a.deferred {
		if uid != except {
			wake()
		}
	}
}

// waitingSince returns when the resize became pending. It reads the pod's condition, which outlives the agent.
func waitingSince(pod *corev1.Pod) time.Time {
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodResizePending {
			return c.LastTransitionTime.Time
		}
	}
	return time.Now()
}
