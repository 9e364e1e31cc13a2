package statefulset

import (
	"cmp"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/history"
)

const (
	resource = "statefulsets.apps"
	claims   = "persistentvolumeclaims"
	// hashLabel is the label that holds a ControllerRevision's hash.
	hashLabel = "controller.kubernetes.io/hash"
	// burst bounds how many pods one plan creates, so that a mistake in a number does not flood the cluster at once.
	burst = 500
)

// New returns the controller.
func New() controllers.Controller {
	selecting := controllers.Selecting(resource, func(owner fsm.Value, set labels.Set) bool {
		return controllers.SelectorMatches(owner.(*appsv1.StatefulSet).Spec.Selector, set)
	})
	owned := controllers.Either(controllers.ControllerOf("StatefulSet", resource), selecting)
	return controllers.Controller{
		Name: "statefulset-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			resource:         controllers.Self,
			"pods":           owned,
			history.Resource: owned,
			claims:           setsOfClaim,
		},
		Plan: plan,
	}
}

// setsOfClaim returns the keys of the StatefulSets whose claim templates could produce the claim's name.
func setsOfClaim(v fsm.View, o *fsm.Object) []fsm.Key {
	var keys []fsm.Key
	for owner := range v.List(resource, o.Namespace) {
		for _, t := range owner.Value.(*appsv1.StatefulSet).Spec.VolumeClaimTemplates {
			if strings.HasPrefix(o.Name, t.Name+"-"+owner.Name+"-") {
				keys = append(keys, owner.Key)
				break
			}
		}
	}
	return keys
}

// set plans for one StatefulSet.
type set struct {
	plan    *controllers.Plan
	now     time.Time
	sts     *appsv1.StatefulSet
	ref     metav1.OwnerReference
	history history.History
	storage storage
	// current is the revision from before a rollout, and update is the one that the rollout leads to. They may be the same.
	current, update version

	pods      []*corev1.Pod // all existing pods, by ordinal
	replicas  []*corev1.Pod // the desired pods, with placeholders for those that this plan may create
	condemned []*corev1.Pod // the surplus pods, highest ordinal first

	missing      int // how many desired pods do not exist
	placeholders int // how many of those have a placeholder in replicas
}

type version struct {
	name     string
	template *corev1.PodTemplateSpec
}

func plan(v fsm.View, key fsm.Key, now time.Time) controllers.Plan {
	var p controllers.Plan
	stored, ok := v.Get(key)
	if !ok {
		return p
	}
	sts := stored.Value.(*appsv1.StatefulSet)
	sel, err := metav1.LabelSelectorAsSelector(sts.Spec.Selector)
	if err != nil {
		return p // validation rejects such a selector
	}
	s := &set{plan: &p, now: now, sts: sts, ref: ownerRef(sts)}
	s.storage = storage{plan: &p, view: v, sts: sts, ref: s.ref}
	claimed := controllers.ClaimMembers(v, &p, "pods", sts, s.ref, sel, s.member)
	if len(p.Changes) > 0 {
		return p // the next plan sees the adopted and released pods
	}
	var settled bool
	s.history, settled = history.Of(v, &p, s.owner(sel))
	if !settled || !s.revisions() {
		return p
	}
	for _, o := range claimed {
		s.pods = append(s.pods, o.Value.(*corev1.Pod))
	}
	if appsleep.IsAsleep(sts) && *sts.Spec.Replicas > 0 {
		s.sleep()
		return p
	}
	s.split()
	if sts.DeletionTimestamp == nil {
		s.step()
		s.history.Trim(&p, sts.Spec.RevisionHistoryLimit, s.live)
	}
	s.writeStatus()
	return p
}

func (s *set) owner(sel labels.Selector) history.Owner {
	return history.Owner{Object: s.sts, Ref: s.ref, Resource: resource, Selector: sel, Template: &s.sts.Spec.Template,
		Label: hashLabel, Collisions: s.sts.Status.CollisionCount,
		WithCollisions: func(n int32) fsm.Value {
			next := s.sts.DeepCopy()
			next.Status.CollisionCount = &n
			return next
		}}
}

// revisions finds the current and the update revision. It reports false if the current revision cannot be read. The
// decoding error is dropped, and the StatefulSet is then left as it is.
func (s *set) revisions() bool {
	current := s.history.Named(s.sts.Status.CurrentRevision)
	if current == nil {
		current = s.history.Present
	}
	template, err := history.Template(current)
	if err != nil {
		return false
	}
	s.current = version{current.Name, template}
	s.update = version{s.history.Present.Name, &s.sts.Spec.Template}
	return true
}

// split sorts the pods into replicas and condemned.
func (s *set) split() {
	slices.SortFunc(s.pods, func(a, b *corev1.Pod) int { return cmp.Compare(ordinal(a), ordinal(b)) })
	next := FirstOrdinal(s.sts)
	for _, pod := range s.pods {
		if !inRange(s.sts, pod) {
			s.condemned = append(s.condemned, pod)
			continue
		}
		s.addPlaceholders(next, ordinal(pod))
		s.replicas = append(s.replicas, pod)
		next = ordinal(pod) + 1
	}
	s.addPlaceholders(next, FirstOrdinal(s.sts)+int(*s.sts.Spec.Replicas))
	slices.Reverse(s.condemned)
}

// addPlaceholders adds new pods to replicas for the missing ordinals in [first, end), up to the number that one plan may
// create.
func (s *set) addPlaceholders(first, end int) {
	most := burst
	if s.ordered() {
		most = 1 // the others wait for it
	}
	n := max(0, min(end-first, most-s.placeholders))
	for i := range n {
		s.replicas = append(s.replicas, s.newPod(first+i))
	}
	s.placeholders += n
	s.missing += max(0, end-first)
}

// live reports whether a revision is in use by a pod, or is the current or the update revision.
func (s *set) live(r *appsv1.ControllerRevision) bool {
	return r.Name == s.current.name || r.Name == s.update.name ||
		slices.ContainsFunc(s.pods, func(p *corev1.Pod) bool { return hasRevision(p, r.Name) })
}
