package diagnosis

import (
	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/resourceclaim"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/scheduler/dra"
)

const (
	claimTemplates = "resourceclaimtemplates.resource.k8s.io"
	// failedClaim is the reason of the Event that a pod gets when admission rejects a ResourceClaim for it.
	failedClaim = "FailedResourceClaimCreation"
)

// resourceClaimsOf examines the ResourceClaims of a pod that has not started.
func (v visit) resourceClaimsOf(pod *corev1.Pod) {
	for i, entry := range pod.Spec.ResourceClaims {
		name, _, err := resourceclaim.Name(pod, &pod.Spec.ResourceClaims[i])
		// Name fails if the claim has not been created yet, so look for the cause in its template.
		if err != nil && entry.ResourceClaimTemplateName != nil {
			v.claimTemplate(pod, *entry.ResourceClaimTemplateName)
		}
		if name == nil {
			continue
		}
		next := v.at(dra.Claims, pod.Namespace, *name)
		switch c, allowed := read[*resourcev1.ResourceClaim](next); {
		case c != nil:
			next.resourceClaim(c)
		case allowed:
			next.fail("does not exist", "create the ResourceClaim in the pod's namespace, or fix resourceClaimName", "")
		}
	}
	if pod.Status.NominatedNodeName != "" && pod.Status.ExtendedResourceClaimStatus == nil && len(pod.Spec.ResourceClaims) == 0 {
		v.refusal(v.lastEvent(pod, failedClaim)) // admission may have rejected the scheduler's claim for extended resources
	}
}

// claimTemplate explains why no claim has been generated from the template.
func (v visit) claimTemplate(pod *corev1.Pod, name string) {
	next := v.at(claimTemplates, pod.Namespace, name)
	if template, allowed := read[*resourcev1.ResourceClaimTemplate](next); template == nil && allowed {
		next.fail("does not exist", "create the ResourceClaimTemplate in the pod's namespace, or fix resourceClaimTemplateName", "")
	} else {
		v.refusal(v.lastEvent(pod, failedClaim))
	}
}

func (v visit) resourceClaim(c *resourcev1.ResourceClaim) {
	if c.Status.Allocation != nil {
		if waits, failure := dra.BindingState(c, v.Now); waits {
			v.warn(holtapi.Joined("is waiting for the binding conditions of its devices", failure),
				"check the logs of the driver's controller; after 10 minutes the scheduler allocates the claim again", v.kubectl("describe"))
		}
		return
	}
	for _, name := range dra.ClassesOf(c) {
		next := v.at(dra.Classes, "", name)
		if class, allowed := read[*resourcev1.DeviceClass](next); class == nil && allowed {
			next.fail("does not exist", "install the DRA driver, which creates its DeviceClasses, or recreate the claim with another class",
				"kubectl get deviceclasses")
			return
		}
	}
	if len(c.Spec.Devices.Requests) == 0 || !v.may(dra.Slices, "", "") {
		return
	}
	for range v.View.List(dra.Slices, "") { // one ResourceSlice is enough
		return
	}
	v.fail("no driver publishes devices: the cluster has no ResourceSlice",
		"start the DRA driver's DaemonSet on the nodes that have the devices, or check its logs",
		"kubectl get daemonsets -A")
}

// unhealthyDevices warns about the devices of a running pod that their driver reports as unhealthy.
func (v visit) unhealthyDevices(c *corev1.Container, s *corev1.ContainerStatus) {
	for _, resource := range s.AllocatedResourcesStatus {
		for _, device := range resource.Resources {
			if device.Health == corev1.ResourceHealthStatusUnhealthy {
				v.warn(holtapi.Joined("container "+c.Name+" uses the unhealthy device "+string(device.ResourceID), ptr.Deref(device.Message, "")),
					"repair the device, or delete the pod so that its replacement gets a different device", v.kubectl("describe"))
			}
		}
	}
}
