package devicetainteviction

import (
	"iter"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/controllers"
)

const (
	pods           = "pods"
	claims         = "resourceclaims.resource.k8s.io"
	resourceSlices = "resourceslices.resource.k8s.io"
	rules          = "devicetaintrules.resource.k8s.io"
)

// allPods is a special key whose plan marks every pod with a device as dirty. That way, many taints that arrive together
// cost only one pass over the ResourceClaims.
var allPods = fsm.Key{Resource: claims}

// evictor maps the UID of each DeviceTaintRule to the UIDs of the pods that were evicted because of it.
type evictor map[types.UID]sets.Set[types.UID]

// New returns the controller. Its keys are pods and rules.
func New() controllers.Controller {
	e := evictor{}
	return controllers.Controller{
		Name: "device-taint-eviction-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			pods:           keysForPod,
			claims:         keysForClaim,
			resourceSlices: keysForSlice,
			rules:          e.keysForRule,
		},
		Plan: e.plan,
	}
}

func (e evictor) plan(v fsm.View, key fsm.Key, now time.Time) (p controllers.Plan) {
	switch o, ok := v.Get(key); {
	case key == allPods:
		for claim := range allocatedClaims(v) {
			p.Next = append(p.Next, consumers(claim)...)
		}
	case !ok:
	case key.Resource == rules:
		e.report(v, &p, o.Value.(*resourcev1.DeviceTaintRule), now)
	default:
		e.evict(v, &p, o.Value.(*corev1.Pod), now)
	}
	return p
}

// evict deletes the pod when the first of its tolerations expires.
func (e evictor) evict(v fsm.View, p *controllers.Plan, pod *corev1.Pod, now time.Time) {
	evictions := evictionsOf(v, pod)
	if len(evictions) == 0 {
		return
	}
	first := slices.MinFunc(evictions, func(a, b eviction) int { return a.at.Compare(b.at) })
	if now.Before(first.at) {
		p.At(first.at)
		return
	}
	next := pod.DeepCopy()
	podutil.SetCondition(next, corev1.PodCondition{Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue,
		Reason: "DeletionByDeviceTaintManager", Message: "Device Taint manager: deleting due to NoExecute taint",
		ObservedGeneration: pod.Generation, LastTransitionTime: metav1.NewTime(now.Truncate(time.Second))})
	p.Delete(pods, next)
	p.Report(pods, pod, corev1.EventTypeNormal, "DeviceTaintManagerEviction", "Marking for deletion")
	for _, t := range evictions {
		if t.rule == "" {
			continue
		}
		if e[t.rule] == nil {
			e[t.rule] = sets.New[types.UID]()
		}
		e[t.rule].Insert(pod.UID)
	}
}

func keysForPod(v fsm.View, o *fsm.Object) (keys []fsm.Key) {
	for _, claim := range claimsOf(v, o.Value.(*corev1.Pod)) {
		keys = append(keys, o.Key)
		keys = append(keys, rulesFor(v, claim)...)
	}
	return keys
}

func keysForClaim(v fsm.View, o *fsm.Object) []fsm.Key {
	claim := o.Value.(*resourcev1.ResourceClaim)
	return append(rulesFor(v, claim), consumers(claim)...)
}

func keysForSlice(_ fsm.View, o *fsm.Object) []fsm.Key {
	for _, device := range o.Value.(*resourcev1.ResourceSlice).Spec.Devices {
		if slices.ContainsFunc(device.Taints, evicts) {
			return []fsm.Key{allPods}
		}
	}
	return nil
}

func (e evictor) keysForRule(v fsm.View, o *fsm.Object) []fsm.Key {
	if stored, ok := v.Get(o.Key); !ok || stored.Value.GetUID() != o.Value.GetUID() {
		delete(e, o.Value.GetUID())
	}
	return []fsm.Key{o.Key, allPods}
}

// rulesFor returns the keys of the rules that select one of the claim's devices.
func rulesFor(v fsm.View, claim *resourcev1.ResourceClaim) (keys []fsm.Key) {
	if claim.Status.Allocation == nil {
		return nil
	}
	for o := range v.List(rules, "") {
		rule := o.Value.(*resourcev1.DeviceTaintRule)
		selected := func(d resourcev1.DeviceRequestAllocationResult) bool {
			return selects(rule, d.Driver, d.Pool, d.Device)
		}
		if slices.ContainsFunc(claim.Status.Allocation.Devices.Results, selected) {
			keys = append(keys, o.Key)
		}
	}
	return keys
}

// claimsOf returns the pod's claims that exist.
func claimsOf(v fsm.View, pod *corev1.Pod) (found []*resourcev1.ResourceClaim) {
	for _, name := range podrules.ResourceClaims(pod) {
		if o, ok := v.Get(fsm.Key{Resource: claims, Namespace: pod.Namespace, Name: name}); ok {
			found = append(found, o.Value.(*resourcev1.ResourceClaim))
		}
	}
	return found
}

// consumers returns the keys of the pods that the claim is reserved for.
func consumers(claim *resourcev1.ResourceClaim) (keys []fsm.Key) {
	for _, r := range claim.Status.ReservedFor {
		if r.APIGroup == "" && r.Resource == pods {
			keys = append(keys, fsm.Key{Resource: pods, Namespace: claim.Namespace, Name: r.Name})
		}
	}
	return keys
}

func allocatedClaims(v fsm.View) iter.Seq[*resourcev1.ResourceClaim] {
	return func(yield func(*resourcev1.ResourceClaim) bool) {
		for o := range v.List(claims, "") {
			if claim := o.Value.(*resourcev1.ResourceClaim); claim.Status.Allocation != nil && !yield(claim) {
				return
			}
		}
	}
}
