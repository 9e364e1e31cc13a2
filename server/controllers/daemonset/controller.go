package daemonset

import (
	"cmp"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/history"
)

const (
	resource  = "daemonsets.apps"
	hashLabel = appsv1.DefaultDaemonSetUniqueLabelKey
	// burst bounds how many pods one plan creates.
	burst = 250
)

// New returns the controller.
func New() controllers.Controller {
	owned := controllers.Either(controllers.ControllerOf("DaemonSet", resource),
		controllers.Selecting(resource, func(owner fsm.Value, set labels.Set) bool {
			return controllers.SelectorMatches(owner.(*appsv1.DaemonSet).Spec.Selector, set)
		}))
	return controllers.Controller{
		Name: "daemonset-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			resource:         controllers.Self,
			"pods":           owned,
			history.Resource: owned,
			"nodes":          every,
		},
		Plan: plan,
	}
}

// every makes all DaemonSets dirty: a node that changed may be one for any of them.
func every(v fsm.View, _ *fsm.Object) []fsm.Key {
	var keys []fsm.Key
	for o := range v.List(resource, "") {
		keys = append(keys, o.Key)
	}
	return keys
}

// set plans for one DaemonSet.
type set struct {
	plan    *controllers.Plan
	view    fsm.View
	now     time.Time
	ds      *appsv1.DaemonSet
	ref     metav1.OwnerReference
	history history.History
	// hash is the label of pods of the present template.
	hash string
	spec corev1.PodSpec // the template's, with the tolerations of daemons
	// places has all nodes, and the deleted nodes that still have pods, ordered by name.
	places []*place
	all    []*corev1.Pod
	made   int // pods by this plan
}

func plan(v fsm.View, key fsm.Key, now time.Time) controllers.Plan {
	var p controllers.Plan
	stored, ok := v.Get(key)
	if !ok {
		return p
	}
	ds := stored.Value.(*appsv1.DaemonSet)
	sel, err := metav1.LabelSelectorAsSelector(ds.Spec.Selector)
	if err != nil || sel.Empty() {
		return p // Kubernetes also ignores a DaemonSet that selects all pods
	}
	s := &set{plan: &p, view: v, now: now, ds: ds, spec: withTolerations(&ds.Spec.Template.Spec),
		ref: *metav1.NewControllerRef(ds, appsv1.SchemeGroupVersion.WithKind("DaemonSet"))}
	for _, o := range controllers.Claim(v, &p, "pods", ds, s.ref, sel) {
		s.all = append(s.all, o.Value.(*corev1.Pod))
	}
	if len(p.Changes) > 0 {
		return p // the next plan sees the adopted and released pods
	}
	var settled bool
	s.history, settled = history.Of(v, &p, s.owner(sel))
	if !settled {
		return p
	}
	s.hash = s.history.Present.Labels[hashLabel]
	s.survey()
	if ds.DeletionTimestamp == nil {
		s.step()
		s.history.Trim(&p, ds.Spec.RevisionHistoryLimit, s.live)
	}
	s.writeStatus()
	return p
}

func (s *set) owner(sel labels.Selector) history.Owner {
	return history.Owner{Object: s.ds, Ref: s.ref, Resource: resource, Selector: sel, Template: &s.ds.Spec.Template,
		Label: hashLabel, Collisions: s.ds.Status.CollisionCount,
		WithCollisions: func(n int32) fsm.Value {
			next := s.ds.DeepCopy()
			next.Status.CollisionCount = &n
			return next
		}}
}

// step plans which pods are missing and which are too many; only when none are, the next step of an update.
func (s *set) step() {
	before := len(s.plan.Changes)
	for _, at := range s.places {
		s.manage(at)
	}
	if len(s.plan.Changes) > before || s.ds.Spec.UpdateStrategy.Type != appsv1.RollingUpdateDaemonSetStrategyType {
		return
	}
	s.roll()
}

// live reports whether the revision is the current one, or a pod still has it.
func (s *set) live(r *appsv1.ControllerRevision) bool {
	return r.Name == s.history.Present.Name ||
		slices.ContainsFunc(s.all, func(p *corev1.Pod) bool { return p.Labels[hashLabel] == r.Labels[hashLabel] })
}

// survey finds out how each node stands.
func (s *set) survey() {
	byName := map[string]*place{}
	for o := range s.view.List("nodes", "") {
		node := o.Value.(*corev1.Node)
		byName[node.Name] = &place{name: node.Name, exists: true}
		byName[node.Name].wanted, byName[node.Name].tolerated = s.fits(node)
	}
	for _, pod := range s.all {
		if podrules.HasEnded(pod) && pod.DeletionTimestamp != nil {
			continue // its finalizers will be removed by their controllers
		}
		name := target(pod)
		if byName[name] == nil {
			byName[name] = &place{name: name}
		}
		byName[name].pods = append(byName[name].pods, pod)
	}
	for _, at := range byName {
		slices.SortFunc(at.pods, oldestFirst)
		s.places = append(s.places, at)
	}
	slices.SortFunc(s.places, func(a, b *place) int { return cmp.Compare(a.name, b.name) })
}

// oldestFirst orders the pods of a node; bound pods come first.
func oldestFirst(a, b *corev1.Pod) int {
	waits := func(p *corev1.Pod) int {
		if p.Spec.NodeName == "" {
			return 1
		}
		return 0
	}
	return cmp.Or(cmp.Compare(waits(a), waits(b)), a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name))
}
