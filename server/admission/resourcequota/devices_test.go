package resourcequota_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
)

func devices(name string, requests ...resourcev1.DeviceRequest) *resourcev1.ResourceClaim {
	return &resourcev1.ResourceClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name},
		Spec: resourcev1.ResourceClaimSpec{Devices: resourcev1.DeviceClaim{Requests: requests}}}
}

func exactly(class string, count int64) resourcev1.DeviceRequest {
	return resourcev1.DeviceRequest{Exactly: &resourcev1.ExactDeviceRequest{DeviceClassName: class, Count: count}}
}

func TestQuotaOfADeviceClass(t *testing.T) {
	const gpus = "gpu.deviceclass.resource.k8s.io/devices"
	w := newWorld(t, newQuota(gpus+"=5"))
	either := resourcev1.DeviceRequest{FirstAvailable: []resourcev1.DeviceSubRequest{
		{DeviceClassName: "gpu", Count: 3}, {DeviceClassName: "gpu", Count: 2}, {DeviceClassName: "fpga", Count: 9}}}
	admitted(t, w.create(devices("a", exactly("gpu", 1), either)), w.create(devices("b", exactly("fpga", 9))))
	all := exactly("gpu", 0)
	all.Exactly.AllocationMode = resourcev1.DeviceAllocationModeAll
	refused(t, w.create(devices("c", all)), "requested: "+gpus+"=32, used: "+gpus+"=4, limited: "+gpus+"=5")
	refused(t, w.create(devices("c", exactly("gpu", 1<<62), exactly("gpu", 1<<62))), "limited: "+gpus+"=5")
	admitted(t, w.put(fsm.Delete, devices("a")), w.create(devices("c", exactly("gpu", 5))))
}

func TestClaimsAndPodsShareTheQuotaOfAnExtendedResource(t *testing.T) {
	const gpus = "requests.example.com/gpu"
	w := newWorld(t, newQuota(gpus+"=4"))
	pod := newPod("p", "example.com/gpu=2")
	generated := func(name string) *resourcev1.ResourceClaim {
		c := devices(name, exactly("gpu", 2))
		c.Annotations = map[string]string{resourcev1.ExtendedResourceClaimAnnotation: "true"}
		c.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(pod, corev1.SchemeGroupVersion.WithKind("Pod"))}
		return c
	}
	admitted(t, w.create(pod), w.create(devices("before-the-class", exactly("gpu", 1))),
		w.put(fsm.Create, &resourcev1.DeviceClass{ObjectMeta: metav1.ObjectMeta{Name: "gpu"},
			Spec: resourcev1.DeviceClassSpec{ExtendedResourceName: new("example.com/gpu")}}),
		w.create(generated("second-by-name")))
	refused(t, w.create(generated("another")), "requested: "+gpus+"=2, used: "+gpus+"=3, limited: "+gpus+"=4")
	admitted(t, w.put(fsm.Delete, pod), w.put(fsm.Delete, generated("second-by-name")))
	refused(t, w.create(newPod("q", "example.com/gpu=4")), "used: "+gpus+"=1, limited: "+gpus+"=4")
}
