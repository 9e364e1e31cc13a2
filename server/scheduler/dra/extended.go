package dra

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
)

// extendedEntry stands for the claim of a pod's extended resources, in its name and in the allocator's errors.
const extendedEntry = "extended-resources"

// extendedResources returns the DeviceClass of each extended resource. Of two classes with one extendedResourceName the
// newer wins, and then the first by name.
func extendedResources(v fsm.View) map[corev1.ResourceName]string {
	var classes []*resourcev1.DeviceClass
	for o := range v.List(Classes, "") {
		classes = append(classes, o.Value.(*resourcev1.DeviceClass))
	}
	slices.SortFunc(classes, func(a, b *resourcev1.DeviceClass) int {
		return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(b.Name, a.Name))
	})
	all := map[corev1.ResourceName]string{}
	for _, class := range classes {
		all[corev1.ResourceName(resourcev1.ResourceDeviceClassPrefix+class.Name)] = class.Name
		if name := class.Spec.ExtendedResourceName; name != nil {
			all[corev1.ResourceName(*name)] = class.Name
		}
	}
	return all
}

// Provides reports whether a DeviceClass provides the extended resource on the node. A node's own resource comes first.
func (inv *Inventory) Provides(name corev1.ResourceName, node *corev1.Node) bool {
	return inv.extended[name] != "" && !offers(node, name)
}

func offers(node *corev1.Node, name corev1.ResourceName) bool {
	amount := node.Status.Allocatable[name]
	return amount.Sign() > 0
}

// extendedRequest is one request of the claim that the scheduler creates for a pod's extended resources.
// Its exported fields identify a search.
type extendedRequest struct {
	Resource    corev1.ResourceName
	Name, Class string
	Count       int64
	containers  []string
}

type extendedRequests []extendedRequest

// extendedRequests returns the requests for all extended resources of the pod that a DeviceClass provides.
func (inv *Inventory) extendedRequests(pod *corev1.Pod) (all extendedRequests) {
	if len(inv.extended) == 0 {
		return nil
	}
	var names []corev1.ResourceName
	for _, containers := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range containers {
			for name := range containers[i].Resources.Requests {
				if inv.extended[name] != "" && !slices.Contains(names, name) {
					names = append(names, name)
				}
			}
		}
	}
	for _, name := range names {
		all = append(all, requestsFor(pod, name, inv.extended[name])...)
	}
	slices.SortFunc(all, func(a, b extendedRequest) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// requestsFor gives each container and sidecar its own devices. An init container borrows the devices of the containers that
// start after it. All init containers share one more request for the devices that they still lack.
func requestsFor(pod *corev1.Pod, name corev1.ResourceName, class string) (all extendedRequests) {
	spare := extendedRequest{Resource: name, Class: class}
	for i, c := range slices.Backward(slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers)) {
		amount := c.Resources.Requests[name]
		count := amount.Value()
		if count <= 0 {
			continue
		}
		request := fmt.Sprintf("container-%d-request-%d", i, slices.Index(slices.Sorted(maps.Keys(c.Resources.Requests)), name))
		if i >= len(pod.Spec.InitContainers) || ptr.Deref(c.RestartPolicy, "") == corev1.ContainerRestartPolicyAlways {
			all = slices.Insert(all, 0, extendedRequest{name, request, class, count, []string{c.Name}})
			continue
		}
		for j := 0; j < len(all) && count > 0; j++ {
			all[j].containers = append(all[j].containers, c.Name)
			count -= all[j].Count
		}
		if count > 0 {
			spare.containers = append(spare.containers, c.Name)
			if count >= spare.Count {
				spare.Name = request
				spare.Count = count
			}
		}
	}
	if spare.Count > 0 {
		all = append(all, spare)
	}
	return all
}

// on returns the requests for the resources that the node does not offer itself.
func (all extendedRequests) on(node *corev1.Node) extendedRequests {
	return slices.DeleteFunc(slices.Clone(all), func(r extendedRequest) bool { return offers(node, r.Resource) })
}

func (all extendedRequests) spec() (spec resourcev1.ResourceClaimSpec) {
	for _, r := range all {
		spec.Devices.Requests = append(spec.Devices.Requests, resourcev1.DeviceRequest{Name: r.Name, Exactly: &resourcev1.ExactDeviceRequest{
			DeviceClassName: r.Class, AllocationMode: resourcev1.DeviceAllocationModeExactCount, Count: r.Count}})
	}
	return spec
}

func (all extendedRequests) claim(pod *corev1.Pod) *resourcev1.ResourceClaim {
	return &resourcev1.ResourceClaim{Spec: all.spec(), ObjectMeta: metav1.ObjectMeta{
		Namespace: pod.Namespace, Name: extendedClaimName(pod), Finalizers: []string{resourcev1.Finalizer},
		Annotations:     map[string]string{resourcev1.ExtendedResourceClaimAnnotation: "true"},
		OwnerReferences: []metav1.OwnerReference{{APIVersion: "v1", Kind: "Pod", Name: pod.Name, UID: pod.UID, Controller: new(true)}},
	}}
}

// extendedClaimName follows from the pod's UID, so the claim is never created twice.
func extendedClaimName(pod *corev1.Pod) string {
	return controllers.ChildName(pod.Name, fmt.Sprintf("-%s-%08x", extendedEntry, crc32.ChecksumIEEE([]byte(pod.UID))))
}

// ExtendedStatus returns the status that tells the pod's node which container gets which devices of its extended resources.
// It is nil if the pod has no claim for them.
func (r *Request) ExtendedStatus(node *corev1.Node) *corev1.PodExtendedResourceClaimStatus {
	if r.extendedClaim == nil {
		return nil
	}
	status := &corev1.PodExtendedResourceClaimStatus{ResourceClaimName: r.extendedClaim.Name}
	for _, request := range r.extended.on(node) {
		for _, container := range request.containers {
			status.RequestMappings = append(status.RequestMappings,
				corev1.ContainerExtendedResourceRequest{ContainerName: container, ResourceName: string(request.Resource), RequestName: request.Name})
		}
	}
	return status
}
