package quota

import (
	"cmp"
	"math"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/kinds"
)

// The store's names of the kinds behind a quota of devices. Only the charge of a ResourceClaim depends on other objects:
// on its DeviceClasses, and on the pod that it was generated for.
const (
	ResourceClaims = "resourceclaims.resource.k8s.io"
	DeviceClasses  = "deviceclasses.resource.k8s.io"
)

// requestsDevices reports whether the name limits the requests of an extended resource, which a DeviceClass may provide.
func requestsDevices(name corev1.ResourceName) bool {
	rest, requests := strings.CutPrefix(string(name), corev1.DefaultResourceRequestsPrefix)
	return requests && extended(corev1.ResourceName(rest))
}

// useDevices counts a claim's devices for their classes, and for the extended resources of these classes.
func useDevices(v fsm.View, u corev1.ResourceList, claim *resourcev1.ResourceClaim) {
	requests := corev1.ResourceList{}
	for class, n := range devicesByClass(claim) {
		amount := *resource.NewQuantity(n, resource.DecimalSI)
		u[corev1.ResourceName(class+corev1.ResourceClaimsPerClass)] = amount
		requests[corev1.ResourceName(resourcev1.ResourceDeviceClassPrefix+class)] = amount
		if o, ok := v.Get(fsm.Key{Resource: DeviceClasses, Name: class}); ok {
			if name := o.Value.(*resourcev1.DeviceClass).Spec.ExtendedResourceName; name != nil {
				Add(requests, corev1.ResourceList{corev1.ResourceName(*name): amount})
			}
		}
	}
	if pod := generatedFor(v, claim); pod != nil {
		requests = Grown(requests, podrules.HeldRequests(pod)) // the pod is charged for these already
	}
	compute(u, requests, nil)
}

// devicesByClass returns the most devices that the claim can get of each class.
func devicesByClass(claim *resourcev1.ResourceClaim) map[string]int64 {
	most := func(mode resourcev1.DeviceAllocationMode, count int64) int64 {
		if mode == resourcev1.DeviceAllocationModeAll {
			return resourcev1.AllocationResultsMaxSize
		}
		return min(count, math.MaxInt32) // the sum must not overflow
	}
	total := map[string]int64{}
	for _, r := range claim.Spec.Devices.Requests {
		if e := r.Exactly; e != nil {
			total[e.DeviceClassName] += most(e.AllocationMode, e.Count)
		}
		alternatives := map[string]int64{}
		for _, s := range r.FirstAvailable {
			alternatives[s.DeviceClassName] = max(alternatives[s.DeviceClassName], most(s.AllocationMode, s.Count))
		}
		for class, n := range alternatives {
			total[class] += n
		}
	}
	return total
}

// generatedFor returns the pod whose extended resources the claim stands for, or nil. Any user can write the annotation,
// so only one claim of a pod counts as such: the claim in its status, or else its oldest.
func generatedFor(v fsm.View, claim *resourcev1.ResourceClaim) *corev1.Pod {
	owner := metav1.GetControllerOfNoCopy(claim)
	if owner == nil || !forExtendedResources(claim) {
		return nil
	}
	o, ok := v.Get(fsm.Key{Resource: podsResource, Namespace: claim.Namespace, Name: owner.Name})
	if !ok || o.Value.GetUID() != owner.UID {
		return nil
	}
	pod := o.Value.(*corev1.Pod)
	if status := pod.Status.ExtendedResourceClaimStatus; status != nil {
		if status.ResourceClaimName != claim.Name {
			return nil
		}
		return pod
	}
	for other := range v.ByIndex("", kinds.ByOwner, string(pod.UID)) {
		if other.Resource == ResourceClaims && forExtendedResources(other.Value) && older(other.Value, claim) {
			return nil
		}
	}
	return pod
}

func forExtendedResources(claim metav1.Object) bool {
	return claim.GetAnnotations()[resourcev1.ExtendedResourceClaimAnnotation] == "true"
}

// older orders claims by their creation. A claim that is not stored yet is the newest, also within one second.
func older(a, b metav1.Object) bool {
	return b.GetResourceVersion() == "" ||
		cmp.Or(a.GetCreationTimestamp().Compare(b.GetCreationTimestamp().Time), cmp.Compare(a.GetName(), b.GetName())) < 0
}
