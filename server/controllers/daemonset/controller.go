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
			"nodes":          allDaemonSets,
		},
		Plan: plan,
	}
}

// allDaemonSets marks every DaemonSet as dirty, because a change to a node can affect any of them.
func allDaemonSets(v fsm.View, _ *fsm.Object) []fsm.Key {
	var keys []fsm.Key
	for o := range v.List(resource, "") {
		keys = append(keys, o.Key)
	}
	return keys
}

// planner builds one plan for one DaemonSet.
type planner struct {
	plan    *controllers.Plan
	view    fsm.View
	now     time.Time
	ds      *appsv1.DaemonSet
	ref     metav1.OwnerReference
	history history.History
	// hash is the value of hashLabel on pods of the current template.
	hash string
	spec corev1.PodSpec // the template's spec, plus the default DaemonSet tolerations
	// nodes lists all nodes by name, including deleted nodes that still have pods.
	nodes          []*nodeState
	pods           []*corev1.Pod
	generatedNames int // how many pod names this plan has generated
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
		return p // validation rejects invalid selectors, and Kubernetes also ignores one that selects all pods
	}
	s := &planner{plan: &p, view: v, now: now, ds: ds, spec: withTolerations(&ds.Spec.Template.Spec),
		ref: *metav1.NewControllerRef(ds, appsv1.SchemeGroupVersion.WithKind("DaemonSet"))}
	for _, o := range controllers.Claim(v, &p, "pods", ds, s.ref, sel) {
		s.pods = append(s.pods, o.Value.(*corev1.Pod))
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

func (s *planner) owner(sel labels.Selector) history.Owner {
	return history.Owner{
		Object:     s.ds,
		Ref:        s.ref,
		Resource:   resource,
		Selector:   sel,
		Template:   &s.ds.Spec.Template,
		Label:      hashLabel,
		Collisions: s.ds.Status.CollisionCount,
		WithCollisions: func(n int32) fsm.Value {
			next := s.ds.DeepCopy()
			next.Status.CollisionCount = &n
			return next
		},
	}
}

// step creates missing pods and deletes surplus ones. If that changes nothing, it advances a rolling update.
func (s *planner) step() {
	before := len(s.plan.Changes)
	for _, node := range s.nodes {
		s.manage(node)
	}
	if len(s.plan.Changes) > before || s.ds.Spec.UpdateStrategy.Type != appsv1.RollingUpdateDaemonSetStrategyType {
		return
	}
	s.roll()
}

// live reports whether the revision is the current one, or a pod still has it.
func (s *planner) live(r *appsv1.ControllerRevision) bool {
	return r.Name == s.history.Present.Name ||
		slices.ContainsFunc(s.pods, func(p *corev1.Pod) bool { return p.Labels[hashLabel] == r.Labels[hashLabel] })
}

// survey fills in s.nodes.
func (s *planner) survey() {
	byName := map[string]*nodeState{}
	for o := range s.view.List("nodes", "") {
		n := o.Value.(*corev1.Node)
		shouldRun, mayKeepRunning := s.fits(n)
		byName[n.Name] = &nodeState{name: n.Name, exists: true, shouldRun: shouldRun, mayKeepRunning: mayKeepRunning}
	}
	for _, pod := range s.pods {
		if podrules.HasEnded(pod) && pod.DeletionTimestamp != nil {
			continue // its finalizers will be removed by their controllers
		}
		name := targetNode(pod)
		if byName[name] == nil {
			byName[name] = &nodeState{name: name}
		}
		byName[name].pods = append(byName[name].pods, pod)
	}
	for _, node := range byName {
		slices.SortFunc(node.pods, oldestFirst)
		s.nodes = append(s.nodes, node)
	}
	slices.SortFunc(s.nodes, func(a, b *nodeState) int { return cmp.Compare(a.name, b.name) })
}

// oldestFirst orders the pods of a node. Pods that are already scheduled come before those that are not.
func oldestFirst(a, b *corev1.Pod) int {
	unscheduled := func(p *corev1.Pod) int {
		if p.Spec.NodeName == "" {
			return 1
		}
		return 0
	}
	return cmp.Or(
		cmp.Compare(unscheduled(a), unscheduled(b)),
		a.CreationTimestamp.Compare(b.CreationTimestamp.Time),
		cmp.Compare(a.Name, b.Name),
	)
}
