package admission

import (
	"slices"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/auth"
)

// restrictedToken lets an agent request a token only if the token is bound to a pod on its node, and only for an audience
// that the pod or one of its CSI drivers asks for.
func restrictedToken(node string, a *Attributes) string {
	req, ok := a.Object.(*authenticationv1.TokenRequest)
	if !ok || a.Operation != Create || a.Subresource != "token" {
		return "may not write service accounts"
	}
	boundTo := req.Spec.BoundObjectRef
	switch {
	case boundTo == nil || boundTo.APIVersion != "v1" || boundTo.Kind != "Pod" || boundTo.Name == "":
		return "requested token not bound to a pod"
	case boundTo.UID == "":
		return "requested token with a pod binding without a uid"
	}
	o, ok := a.View.Get(fsm.Key{Resource: "pods", Namespace: a.Namespace, Name: boundTo.Name})
	if !ok {
		return "requested token bound to a pod that does not exist"
	}
	pod := o.Value.(*corev1.Pod)
	switch {
	case pod.UID != boundTo.UID:
		return "requested token bound to a pod with a different UID: the pod might have been deleted and then recreated"
	case pod.Spec.NodeName != node:
		return "requested token bound to a pod scheduled on a different node"
	case len(req.Spec.Audiences) > 1:
		return "may only request 0 or 1 audiences"
	}
	audience := ""
	if len(req.Spec.Audiences) == 1 {
		audience = req.Spec.Audiences[0]
	}
	if !wantsAudience(pod, audience) && !driverWantsAudience(a, pod, audience) {
		return "is not authorized to request tokens for audience \"" + audience + "\""
	}
	return ""
}

// wantsAudience reports whether a volume of the pod holds a token for the audience. "" means the API's audience.
func wantsAudience(pod *corev1.Pod, audience string) bool {
	for _, v := range pod.Spec.Volumes {
		if v.Projected == nil {
			continue
		}
		for _, source := range v.Projected.Sources {
			if t := source.ServiceAccountToken; t != nil && t.Audience == audience {
				return true
			}
		}
	}
	return false
}

// driverWantsAudience reports whether the CSIDriver of one of the pod's volumes has the audience in its tokenRequests.
func driverWantsAudience(a *Attributes, pod *corev1.Pod, audience string) bool {
	var drivers []string
	for _, source := range auth.CSIVolumes(a.View, pod) {
		drivers = append(drivers, source.Driver)
	}
	for i := range pod.Spec.Volumes {
		if source := pod.Spec.Volumes[i].CSI; source != nil {
			drivers = append(drivers, source.Driver)
		}
	}
	return slices.ContainsFunc(drivers, func(name string) bool {
		driver, ok := find[*storagev1.CSIDriver](a, fsm.Key{Resource: "csidrivers.storage.k8s.io", Name: name})
		return ok && slices.ContainsFunc(driver.Spec.TokenRequests, func(r storagev1.TokenRequest) bool { return r.Audience == audience })
	})
}
