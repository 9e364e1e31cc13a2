package pods

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/pods/fit"
	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/pods/resources"
	"github.com/holt-project/holt/internal/podrules"
)

// admitter decides whether new pods fit beside the node's other pods. It decides on one pod at a time, so two pods never get
// the same room or port.
type admitter struct {
	allocatable corev1.ResourceList
	// nodeAdmits is Parts.Admit.
	nodeAdmits func(*corev1.Pod) (reason, message string)

	mu      sync.Mutex
	desired desiredPods              // guarded by mu
	decided map[types.UID]decidedPod // guarded by mu
	waiting map[types.UID]func()     // wakes the pod's worker; guarded by mu
}

// desiredPods is a consistent snapshot of one watch. If it contains a new pod, it also contains every change to other pods
// that the scheduler had seen when it placed that pod.
type desiredPods struct {
	byUID map[types.UID]*corev1.Pod
	// run holds the wanted pods that have run before. queue holds the other wanted pods, in the order of admission.
	run, queue []*corev1.Pod
}

// decidedPod is a pod that was admitted, or that has begun to terminate.
type decidedPod struct {
	stage     stage
	admitted  bool
	allocated resources.Allocation
	pod       *corev1.Pod // remembers the host ports and claims after the object is gone; nil if this agent never saw the pod
	killed    bool        // its processes can no longer write, although its termination may not be complete
}

// decision is the admitter's answer. A pod that is neither admitted nor rejected waits.
type decision struct {
	admitted  bool
	rejection *fit.Rejection
	portsBusy bool // the pod waits for a terminating pod's host port
	claimBusy bool // the pod waits for a removed pod that is still running with one of its claims
}

// podSet holds pods and the requests of each.
type podSet struct {
	pods     []*corev1.Pod
	requests []corev1.ResourceList
}

func (s *podSet) add(pod *corev1.Pod, requests corev1.ResourceList) {
	s.pods = append(s.pods, pod)
	s.requests = append(s.requests, requests)
}

// decide admits or rejects a pod, or calls wake when the pod should ask again. A nil node skips affinity and taints.
func (a *admitter) decide(pod *corev1.Pod, node *corev1.Node, wake func()) decision {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.sharesClaimWithRemovedPod(pod) {
		a.waiting[pod.UID] = wake
		return decision{claimBusy: true}
	}
	if !hasRun(pod) {
		staying, leaving := a.others(pod)
		if r := a.check(pod, node, staying); r != nil {
			return decision{rejection: r}
		}
		// Wait if a terminating pod holds a host port, or if the pod would not fit beside the undecided pods ahead of it.
		portsBusy := fit.Ports(pod, leaving) != nil
		if portsBusy || a.check(pod, node, a.withQueue(pod, node, staying)) != nil {
			a.waiting[pod.UID] = wake
			return decision{portsBusy: portsBusy}
		}
	}
	if a.nodeAdmits != nil {
		if reason, message := a.nodeAdmits(pod); reason != "" {
			return decision{rejection: &fit.Rejection{Reason: reason, Message: message}}
		}
	}
	a.decided[pod.UID] = decidedPod{stage: syncing, admitted: true, allocated: resources.Desired(pod), pod: pod}
	a.wakeWaiting()
	return decision{admitted: true}
}

// sharesClaimWithRemovedPod reports whether a pod that has disappeared from the API may still be writing to one of the pod's
// claims. That happens after a restore or a forced deletion, and no controller can wait for such a pod. The caller holds a.mu.
func (a *admitter) sharesClaimWithRemovedPod(pod *corev1.Pod) bool {
	claims := podrules.VolumeClaims(pod)
	if len(claims) == 0 {
		return false
	}
	isShared := func(claim string) bool { return slices.Contains(claims, claim) }
	for uid, other := range a.decided {
		mayBeRunning := other.admitted && other.stage != terminated && !other.killed
		if !mayBeRunning || a.desired.byUID[uid] != nil {
			continue
		}
		if other.pod == nil { // it was removed while no agent was running, so it may have any claim
			return true
		}
		if other.pod.Namespace == pod.Namespace && slices.ContainsFunc(podrules.VolumeClaims(other.pod), isShared) {
			return true
		}
	}
	return false
}

// markKilled lets other pods use a pod's claims, even if unmounting its volumes hangs.
func (a *admitter) markKilled(uid types.UID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if d, decided := a.decided[uid]; decided {
		d.killed = true
		a.decided[uid] = d
		a.wakeWaiting()
	}
}

// wanted reports whether the pod exists, is not being deleted, and has not finished.
func wanted(pod *corev1.Pod) bool {
	return pod != nil && pod.DeletionTimestamp == nil && !podrules.HasEnded(pod)
}

// others splits the node's other admitted pods in two. The staying pods keep running. The leaving pods are terminating, and
// may still hold their host ports. The caller holds a.mu.
func (a *admitter) others(pod *corev1.Pod) (staying podSet, leaving []*corev1.Pod) {
	for _, other := range a.desired.run {
		if d, decided := a.decided[other.UID]; !decided && other.UID != pod.UID {
			staying.add(other, d.allocated.LeastRequests(other))
		}
	}
	for uid, d := range a.decided {
		if !d.admitted || uid == pod.UID {
			continue
		}
		if other := a.desired.byUID[uid]; d.stage == syncing && wanted(other) {
			staying.add(other, d.allocated.LeastRequests(other))
		} else if last := cmp.Or(other, d.pod); d.stage != terminated && last != nil {
			leaving = append(leaving, last)
		}
	}
	return staying, leaving
}

// withQueue adds the undecided pods ahead of this pod, until the node is full. The caller holds a.mu.
func (a *admitter) withQueue(pod *corev1.Pod, node *corev1.Node, set podSet) podSet {
	maxPods, limited := a.allocatableOf(node)[corev1.ResourcePods]
	for _, other := range a.desired.queue {
		nodeIsFull := limited && int64(len(set.pods)) >= maxPods.Value()
		if admissionOrder(other, pod) >= 0 || nodeIsFull {
			break
		}
		if _, decided := a.decided[other.UID]; !decided {
			set.add(other, nodeRequests(other))
		}
	}
	return set
}

// admissionOrder puts static pods first, then scheduled pods, then pods whose nodeName was set by hand. Within each group the
// older pod is first.
func admissionOrder(a, b *corev1.Pod) int {
	group := func(pod *corev1.Pod) int {
		switch {
		case oci.Static(pod):
			return 0
		case slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool { return c.Type == corev1.PodScheduled }):
			return 1
		}
		return 2
	}
	return cmp.Or(cmp.Compare(group(a), group(b)), a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.UID, b.UID))
}

// check returns the first rejection in the kubelet's order. A critical pod runs even if the node has no room for it.
func (a *admitter) check(pod *corev1.Pod, node *corev1.Node, others podSet) *fit.Rejection {
	var room, affinity, taints *fit.Rejection
	if !oci.Critical(pod) {
		room = fit.Resources(nodeRequests(pod), others.requests, a.allocatableOf(node))
	}
	if node != nil {
		affinity = fit.Affinity(pod, node)
		taints = fit.Taints(pod, node)
	}
	return cmp.Or(room, affinity, fit.Ports(pod, others.pods), taints)
}

// allocatableOf takes the larger of the agent's and the Node's figure for each resource. They differ until a restarted agent
// has updated the Node, and only the Node lists extended resources.
func (a *admitter) allocatableOf(node *corev1.Node) corev1.ResourceList {
	if node == nil {
		return a.allocatable
	}
	out := corev1.ResourceList{}
	maps.Copy(out, a.allocatable)
	for name, q := range node.Status.Allocatable {
		if q.Cmp(out[name]) >= 0 {
			out[name] = q
		}
	}
	return out
}

// update copies a pod's stage and allocation from its record.
func (a *admitter) update(uid types.UID, rec *podRecord) {
	if rec.Stage == syncing && !rec.wasAdmitted() {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.decided[uid] = decidedPod{stage: rec.Stage, admitted: rec.wasAdmitted(), allocated: rec.Allocated, pod: a.decided[uid].pod}
	a.wakeWaiting()
}

// podsChanged stores the desired pods, and lets waiting pods ask again. It must be called before any worker sees the new
// pods, and the map must not be modified afterwards.
func (a *admitter) podsChanged(desired map[types.UID]*corev1.Pod) {
	next := desiredPods{byUID: desired}
	for _, pod := range desired {
		switch {
		case !wanted(pod):
		case hasRun(pod):
			next.run = append(next.run, pod)
		default:
			next.queue = append(next.queue, pod)
		}
	}
	slices.SortFunc(next.queue, admissionOrder)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.desired = next
	for uid, d := range a.decided {
		d.pod = cmp.Or(desired[uid], d.pod)
		a.decided[uid] = d
	}
	a.wakeWaiting()
}

// forget drops a pod that has been cleaned up completely.
func (a *admitter) forget(uid types.UID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.decided, uid)
	a.wakeWaiting()
}

// wakeWaiting lets all waiting pods ask again. The caller holds a.mu.
func (a *admitter) wakeWaiting() {
	for _, wake := range a.waiting {
		wake()
	}
	clear(a.waiting)
}
