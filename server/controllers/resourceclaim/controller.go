package resourceclaim

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
)

const (
	name      = "resource-claim-controller"
	pods      = "pods"
	claims    = "resourceclaims.resource.k8s.io"
	templates = "resourceclaimtemplates.resource.k8s.io"
	// deallocated is the resource of the key that follows a claim's deallocation, and removes its finalizer. The claim's
	// own key must leave the finalizer alone, because the scheduler adds it just before an allocation.
	deallocated = "deallocated"
)

// New returns the controller. Its keys are pods and claims.
func New() controllers.Controller {
	return controllers.Controller{
		Name:    name,
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{pods: ofPod, claims: ofClaim, templates: ofTemplate},
		Plan:    plan,
	}
}

func plan(v fsm.View, key fsm.Key, _ time.Time) (p controllers.Plan) {
	if key.Resource == pods {
		if pod := podNamed(v, key.Namespace, key.Name); pod != nil && pod.DeletionTimestamp == nil && !podrules.HasEnded(pod) {
			generate(v, &p, pod)
		}
		return p
	}
	switch claim := claimNamed(v, key.Namespace, key.Name); {
	case claim == nil:
	case key.Resource == deallocated:
		removeFinalizer(&p, claim)
	default:
		reconcile(v, &p, claim)
	}
	return p
}

// ofPod returns a pod with templates, and the claims that the pod uses or owns.
func ofPod(v fsm.View, o *fsm.Object) (keys []fsm.Key) {
	pod := o.Value.(*corev1.Pod)
	for _, claim := range podrules.ResourceClaims(pod) {
		keys = append(keys, fsm.Key{Resource: claims, Namespace: o.Namespace, Name: claim})
	}
	if len(pod.Spec.ResourceClaims) > 0 {
		keys = append(keys, o.Key)
	}
	if done(pod) || podNamed(v, o.Namespace, o.Name) == nil { // its status may never have named a claim
		for owned := range v.ByIndex("", kinds.ByOwner, string(pod.UID)) {
			if owned.Resource == claims {
				keys = append(keys, owned.Key)
			}
		}
	}
	return keys
}

func ofClaim(v fsm.View, o *fsm.Object) []fsm.Key {
	return append(controllers.ControllerOf("Pod", pods)(v, o), o.Key)
}

// ofTemplate returns the pods that name the template.
func ofTemplate(v fsm.View, template *fsm.Object) (keys []fsm.Key) {
	for o := range v.List(pods, template.Namespace) {
		if slices.ContainsFunc(o.Value.(*corev1.Pod).Spec.ResourceClaims, func(c corev1.PodResourceClaim) bool {
			return c.ResourceClaimTemplateName != nil && *c.ResourceClaimTemplateName == template.Name
		}) {
			keys = append(keys, o.Key)
		}
	}
	return keys
}

// done reports whether the pod will never use a device again.
func done(pod *corev1.Pod) bool {
	return podrules.HasEnded(pod) || (pod.DeletionTimestamp != nil && pod.Spec.NodeName == "")
}

// podNamed returns the pod, or nil.
func podNamed(v fsm.View, namespace, name string) *corev1.Pod {
	if o, ok := v.Get(fsm.Key{Resource: pods, Namespace: namespace, Name: name}); ok {
		return o.Value.(*corev1.Pod)
	}
	return nil
}

// claimNamed returns the claim, or nil.
func claimNamed(v fsm.View, namespace, name string) *resourcev1.ResourceClaim {
	if o, ok := v.Get(fsm.Key{Resource: claims, Namespace: namespace, Name: name}); ok {
		return o.Value.(*resourcev1.ResourceClaim)
	}
	return nil
}
