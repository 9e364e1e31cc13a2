package deploy

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/internal/contract/workloads/revisions"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
)

// state is the live objects of a project's namespaces at one time, including those that are not the project's.
type state struct {
	objects map[key]object
	// children has the objects of each controller.
	children map[types.UID][]object
	// forbidden has the kinds that the user may not list, of which objects may be missing.
	forbidden map[schema.GroupKind]error
}

func newState(objects []object) state {
	s := state{objects: map[key]object{}, children: map[types.UID][]object{}}
	for _, u := range objects {
		// A replaced object may still be known beside its replacement.
		if other := s.get(u); other == nil || apply.Revision(other) < apply.Revision(u) {
			s.objects[keyOf(u)] = u
		}
		if owner := metav1.GetControllerOf(u); owner != nil {
			s.children[owner.UID] = append(s.children[owner.UID], u)
		}
	}
	return s
}

// get returns the live version of an object, or nil.
func (s state) get(u object) object { return s.objects[keyOf(u)] }

// where returns the objects that pass a test, in the order of their kinds and names.
func (s state) where(test func(object) bool) []object {
	passed := maps.Clone(s.objects)
	maps.DeleteFunc(passed, func(_ key, u object) bool { return !test(u) })
	return inOrder(passed)
}

func inOrder(objects map[key]object) []object {
	return slices.SortedFunc(maps.Values(objects), func(a, b object) int {
		return cmp.Or(cmp.Compare(a.GetKind(), b.GetKind()), cmp.Compare(a.GetNamespace(), b.GetNamespace()), cmp.Compare(a.GetName(), b.GetName()))
	})
}

func (s state) ofKind(kind schema.GroupKind) []object {
	return s.where(func(u object) bool { return is(u, kind) })
}

// members returns the objects of a project, except those that are being deleted.
func (s state) members(c *record) []object {
	id := c.id()
	return s.where(func(u object) bool {
		// Holt recreates a PVC with its labels when it restores or replaces the volume, but not in the name of holt deploy.
		isOwn := wasApplied(u) || is(u, apply.Claim) && metav1.GetControllerOf(u) == nil
		isInReach := u.GetNamespace() == "" || c.namespaces.Has(u.GetNamespace())
		return u.GetLabels()[partOfLabel] == id && isOwn && isInReach && u.GetDeletionTimestamp() == nil
	})
}

// allOf returns the objects of a kind in a namespace that are not being deleted.
func allOf[T any](s state, kind schema.GroupKind, namespace string) (all []*T) {
	for _, u := range s.ofKind(kind) {
		if u.GetNamespace() == namespace && u.GetDeletionTimestamp() == nil {
			all = append(all, typed[T](u.Object))
		}
	}
	return all
}

// workload is a live workload with its revisions and pods.
type workload struct {
	live object
	// revisions are ReplicaSets or ControllerRevisions, the current revision first.
	revisions []object
	// pods belong to the current revision, and oldPods to the others.
	pods, oldPods []*corev1.Pod
	// terminating is set if some pods are being deleted. They are in neither list.
	terminating bool
}

func (s state) workload(live object) workload {
	w := workload{live: live}
	if is(live, apply.Pod) {
		w.pods = append(w.pods, typed[corev1.Pod](live.Object))
		return w
	}
	all := slices.DeleteFunc(slices.Clone(s.children[live.GetUID()]), func(u object) bool { return !is(u, apply.ReplicaSet, apply.ControllerRevision) })
	slices.SortFunc(all, func(a, b object) int { return cmp.Compare(revisionNumber(b), revisionNumber(a)) })
	if !observed(live) || len(all) > 0 && !isCurrentRevision(live, all[0]) {
		return w
	}
	w.revisions = all
	for _, pod := range s.podsOf(live) {
		hash := cmp.Or(pod.Labels[appsv1.DefaultDeploymentUniqueLabelKey], pod.Labels[appsv1.ControllerRevisionHashLabelKey])
		switch {
		case pod.DeletionTimestamp != nil:
			w.terminating = true
		case podrules.HasEnded(pod) && !is(live, apply.Job): // it has finished, or its controller replaces it
		case len(w.revisions) == 0 || strings.HasSuffix(w.revisions[0].GetName(), hash):
			w.pods = append(w.pods, pod)
		default:
			w.oldPods = append(w.oldPods, pod)
		}
	}
	return w
}

// isCurrentRevision fails for the newest known revision while the watch of the revisions lags behind that of the workload.
func isCurrentRevision(live, newest object) bool {
	if name := field[string](live, "status.updateRevision"); name != "" {
		return name == newest.GetName()
	}
	return revisionNumber(newest) >= revisionNumber(live)
}

// podsOf returns the pods of all revisions of a workload, in the order of their names.
func (s state) podsOf(live object) (pods []*corev1.Pod) {
	for _, child := range s.children[live.GetUID()] {
		if is(child, apply.Pod) {
			pods = append(pods, typed[corev1.Pod](child.Object))
		} else if is(child, apply.ReplicaSet) {
			pods = append(pods, s.podsOf(child)...)
		}
	}
	slices.SortFunc(pods, func(a, b *corev1.Pod) int { return cmp.Compare(a.Name, b.Name) })
	return pods
}

// activePods returns the pods of a workload that have neither finished nor been deleted. live may be nil.
func (s state) activePods(live object) []*corev1.Pod {
	if live == nil {
		return nil
	}
	return slices.DeleteFunc(s.podsOf(live), func(pod *corev1.Pod) bool { return !podutil.Active(pod) })
}

// remainingPod returns a pod of a stopped workload that has not exited yet, or nil.
func (s state) remainingPod(live object) object {
	for _, pod := range s.podsOf(live) {
		if !podrules.HasEnded(pod) {
			return podObject(pod)
		}
	}
	return nil
}

// service returns the Deployment or DaemonSet of a Compose service, or nil.
func (s state) service(namespace, workload string) object {
	return cmp.Or(s.objects[key{apply.Deployment, namespace, workload}], s.objects[key{apply.DaemonSet, namespace, workload}])
}

// storedData gives package compose the data of a project's Secrets and ConfigMaps.
func (s state) storedData(c *record) compose.StoredData {
	return func(kind, name string) map[string][]byte {
		live := s.objects[key{schema.GroupKind{Kind: kind}, c.namespace, name}]
		if live == nil || live.GetLabels()[partOfLabel] != c.id() {
			return nil
		}
		return dataOf(live)
	}
}

func revisionNumber(u object) int64 {
	n, _ := strconv.ParseInt(u.GetAnnotations()[revisions.Annotation], 10, 64) // a ControllerRevision has a field instead
	return cmp.Or(field[int64](u, "revision"), n)
}
