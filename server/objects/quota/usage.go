package quota

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// usage returns an object's usage of the limited resources, and perhaps of others. A pod that has ended or expired counts only
// towards count/pods.
func usage(v fsm.View, kind string, obj fsm.Value, limited corev1.ResourceList, now time.Time) corev1.ResourceList {
	u := corev1.ResourceList{corev1.ResourceName(countPrefix + kinds.PublicName(kind)): number(1)}
	if name, plain := aliases[kind]; plain {
		u[name] = number(1)
	}
	switch obj := obj.(type) {
	case *corev1.Pod:
		expiry, expires := Expires(obj)
		expired := expires && now.After(expiry)
		if !podrules.HasEnded(obj) && !expired {
			usePod(u, obj, limited)
		}
	case *corev1.Service:
		useService(u, obj)
	case *corev1.PersistentVolumeClaim:
		useClaim(v, u, obj)
	case *resourcev1.ResourceClaim:
		useDevices(v, u, obj)
	}
	return u
}

func number(n int) resource.Quantity { return *resource.NewQuantity(int64(n), resource.DecimalSI) }

// useService counts the node ports that a Service is about to have: they may not be allocated yet.
func useService(u corev1.ResourceList, svc *corev1.Service) {
	ports := 0
	balancers := 0
	switch svc.Spec.Type {
	case corev1.ServiceTypeNodePort:
		ports = len(svc.Spec.Ports)
	case corev1.ServiceTypeLoadBalancer:
		balancers = 1
		all := svc.Spec.AllocateLoadBalancerNodePorts == nil || *svc.Spec.AllocateLoadBalancerNodePorts
		for _, p := range svc.Spec.Ports {
			if all || p.NodePort != 0 {
				ports++
			}
		}
	}
	u[corev1.ResourceServices] = number(1)
	u[corev1.ResourceServicesNodePorts] = number(ports)
	u[corev1.ResourceServicesLoadBalancers] = number(balancers)
}

// useClaim counts a claim's requested size, or the size to which its volume is being expanded. It counts it for the claim's
// class too. The request for a disk image is rounded up as the image will be, so the result depends on the StorageClass.
func useClaim(v fsm.View, u corev1.ResourceList, c *corev1.PersistentVolumeClaim) {
	class := volumeutil.ClassName(c)
	put := func(name corev1.ResourceName, amount resource.Quantity) {
		u[name] = amount
		if class != "" {
			u[corev1.ResourceName(class+classSuffix)+name] = amount
		}
	}
	put(corev1.ResourcePersistentVolumeClaims, number(1))
	size, asked := c.Spec.Resources.Requests[corev1.ResourceStorage]
	if !asked {
		return
	}
	if expanded := c.Status.AllocatedResources[corev1.ResourceStorage]; expanded.Cmp(size) > 0 {
		size = expanded
	}
	if image := volumeutil.ImageSizeInClass(v, c); image > 0 && size.CmpInt64(image) < 0 {
		size = *resource.NewQuantity(image, resource.BinarySI)
	}
	size = size.DeepCopy()
	size.RoundUp(0) // whole bytes
	put(corev1.ResourceRequestsStorage, size)
}

// Add adds the amounts of more to list.
func Add(list, more corev1.ResourceList) {
	for name, amount := range more {
		sum := list[name].DeepCopy()
		sum.Add(amount)
		list[name] = sum
	}
}
