package pods

import (
	"fmt"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/pods/status"
)

// logs tracks the latest attempt of each of a pod's containers, so that log readers can find it and learn when it exits.
type logs struct {
	mu       sync.Mutex
	attempts map[string]*attempt // by container; guarded by mu
	waiting  map[string]string   // the waiting reason of each container; guarded by mu
}

// attempt is a container's latest attempt that has started or has failed to start.
type attempt struct {
	number int
	ended  bool
	done   chan struct{} // closed when the attempt or the worker has exited
}

// update copies the current attempts from the facts.
func (l *logs) update(facts map[string]*status.Container) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.attempts == nil {
		l.attempts = map[string]*attempt{}
		l.waiting = map[string]string{}
	}
	for name, f := range facts {
		delete(l.waiting, name)
		if f.Waiting != nil {
			l.waiting[name] = f.Waiting.Reason
		}
		a := l.attempts[name]
		if (f.Running() || f.Ended != nil) && (a == nil || a.number != f.Attempt) {
			if a != nil {
				a.end()
			}
			a = &attempt{number: f.Attempt, done: make(chan struct{})}
			l.attempts[name] = a
		}
		if a != nil && f.Ended != nil {
			a.end()
		}
	}
}

// close releases all readers that are following a log.
func (l *logs) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, a := range l.attempts {
		a.end()
	}
}

// end marks the attempt as exited. The caller holds logs.mu.
func (a *attempt) end() {
	if !a.ended {
		a.ended = true
		close(a.done)
	}
}

// find returns the latest attempt of a container, or the one before.
func (l *logs) find(container string, previous bool) (number int, done <-chan struct{}, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.attempts[container]
	if a == nil || (previous && a.number == 0) {
		return 0, nil, false
	}
	if previous {
		ended := make(chan struct{})
		close(ended)
		return a.number - 1, ended, true
	}
	return a.number, a.done, true
}

// running returns the sorted names of the containers whose latest attempt has not exited.
func (l *logs) running() (names []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, a := range l.attempts {
		if !a.ended {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// reason says what a container without an attempt waits for.
func (l *logs) reason(pod *corev1.Pod, container string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if why := l.waiting[container]; why != "" {
		return why
	}
	return status.DefaultWaitingReason(pod)
}

// ContainerLog returns the path of the log of a container's latest attempt, or of the one before if previous is set. The
// path is relative to Paths.PodLogs. The channel is closed when the attempt has exited and its log is complete. The error
// is NotFound for a pod that is not on this node, and BadRequest for a container without such an attempt.
func (m *Manager) ContainerLog(namespace, pod, container string, previous bool) (path string, done <-chan struct{}, err error) {
	w := m.find(namespace, pod)
	if w == nil {
		return "", nil, apierrors.NewNotFound(corev1.Resource("pods"), pod)
	}
	desired, _ := w.state.desired()
	if findContainer(desired, container) == nil {
		return "", nil, apierrors.NewBadRequest(fmt.Sprintf("container %s is not valid for pod %s", container, pod))
	}
	number, done, ok := w.state.logs.find(container, previous)
	switch {
	case !ok && previous:
		return "", nil, apierrors.NewBadRequest(fmt.Sprintf("previous terminated container %q in pod %q not found", container, pod))
	case !ok:
		return "", nil, apierrors.NewBadRequest(fmt.Sprintf("container %q in pod %q is waiting to start: %s", container, pod, w.state.logs.reason(desired, container)))
	}
	return m.logFiles(desired).Relative(container, number), done, nil
}

// find returns the worker of a desired pod, or nil.
func (m *Manager) find(namespace, name string) *worker {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, w := range m.workers {
		if pod, gone := w.state.desired(); pod != nil && !gone && pod.Namespace == namespace && pod.Name == name {
			return w
		}
	}
	return nil
}

// Running returns the UIDs of all pods that have a worker, including those that are still being cleaned up.
func (m *Manager) Running() []types.UID {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := make([]types.UID, 0, len(m.workers))
	for uid := range m.workers {
		out = append(out, uid)
	}
	slices.Sort(out)
	return out
}

// RunningPods lists the pods that have a running container, even if the API no longer has them. As in a kubelet's
// /runningpods, a pod has only its identity, and the names and images of these containers.
func (m *Manager) RunningPods() []*corev1.Pod {
	m.mu.Lock()
	defer m.mu.Unlock()
	var out []*corev1.Pod
	for _, w := range m.workers {
		pod, _ := w.state.desired()
		if pod == nil {
			continue
		}
		running := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID}}
		for _, name := range w.state.logs.running() {
			if c := findContainer(pod, name); c != nil {
				running.Spec.Containers = append(running.Spec.Containers, corev1.Container{Name: name, Image: c.Image})
			}
		}
		if len(running.Spec.Containers) > 0 {
			out = append(out, running)
		}
	}
	return out
}
