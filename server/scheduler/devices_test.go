package scheduler_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

const gpuDriver = "gpu.example.com"

// deviceWorld has the nodes, and the DeviceClass gpu.
func deviceWorld(t ct.TB, nodes ...string) *world {
	w := newWorld(t)
	for _, name := range nodes {
		w.node(name)
	}
	w.Create(&resourcev1.DeviceClass{ObjectMeta: metav1.ObjectMeta{Name: "gpu"}, Spec: resourcev1.DeviceClassSpec{
		ExtendedResourceName: new("example.com/gpu"), Selectors: selecting(`device.driver == "gpu.example.com"`)}})
	return w
}

func selecting(expression string) []resourcev1.DeviceSelector {
	return []resourcev1.DeviceSelector{{CEL: &resourcev1.CELDeviceSelector{Expression: expression}}}
}

// gpus returns a pool of the node, with the devices d0, d1 and so on. The empty node is for all nodes.
func gpus(node string, n int, change ...func(*resourcev1.Device)) *resourcev1.ResourceSlice {
	s := &resourcev1.ResourceSlice{ObjectMeta: metav1.ObjectMeta{Name: "pool" + node}, Spec: resourcev1.ResourceSliceSpec{
		Driver: gpuDriver, NodeName: &node, Pool: resourcev1.ResourcePool{Name: "pool" + node, Generation: 1, ResourceSliceCount: 1}}}
	if node == "" {
		s.Spec.NodeName = nil
		s.Spec.AllNodes = new(true)
	}
	for i := range n {
		d := resourcev1.Device{Name: fmt.Sprint("d", i), Attributes: map[resourcev1.QualifiedName]resourcev1.DeviceAttribute{"node": {StringValue: &node}}}
		for _, f := range change {
			f(&d)
		}
		s.Spec.Devices = append(s.Spec.Devices, d)
	}
	return s
}

func gpuClaim(name string, change ...func(*resourcev1.ExactDeviceRequest)) *resourcev1.ResourceClaim {
	request := &resourcev1.ExactDeviceRequest{DeviceClassName: "gpu"}
	for _, f := range change {
		f(request)
	}
	return &resourcev1.ResourceClaim{ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: resourcev1.ResourceClaimSpec{Devices: resourcev1.DeviceClaim{Requests: []resourcev1.DeviceRequest{{Name: "r", Exactly: request}}}}}
}

func claiming(claims ...string) func(*corev1.Pod) {
	return func(p *corev1.Pod) {
		for i, name := range claims {
			p.Spec.ResourceClaims = append(p.Spec.ResourceClaims, corev1.PodResourceClaim{Name: fmt.Sprint("c", i), ResourceClaimName: &name})
		}
	}
}

// gpuPod creates a pod with a claim of the same name.
func (w *world) gpuPod(name string, change ...func(*resourcev1.ExactDeviceRequest)) {
	w.Create(gpuClaim(name, change...))
	w.pod(name, claiming(name))
}

func (w *world) claim(name string) *resourcev1.ResourceClaim {
	return ct.Get[*resourcev1.ResourceClaim](w.Cluster, name)
}

// free does what the controller of claims does after a pod's end.
func (w *world) free(name string) {
	w.Remove(ct.Get[*corev1.Pod](w.Cluster, name))
	ct.EditStatus(w.Cluster, name, func(c *resourcev1.ResourceClaim) { c.Status = resourcev1.ResourceClaimStatus{} })
}

func TestEachDeviceIsAllocatedOnce(t *testing.T) {
	w := deviceWorld(t, "a", "b", "c")
	w.Create(gpus("b", 1), gpus("c", 1))
	for _, name := range []string{"p", "q", "r"} {
		w.gpuPod(name)
	}
	w.want(map[string]string{"p": "b", "q": "c"})
	w.says("r", "0/3 nodes are available: 3 cannot allocate all claims.")
	if c := w.claim("p"); !slices.Contains(c.Finalizers, resourcev1.Finalizer) || c.Status.Allocation.Devices.Results[0].Pool != "poolb" ||
		len(c.Status.ReservedFor) != 1 || c.Status.ReservedFor[0].Name != "p" {
		t.Errorf("the claim is %v", c)
	}
	if c := w.claim("r"); len(c.Finalizers) > 0 {
		t.Errorf("the claim without devices has the finalizers %v", c.Finalizers)
	}
	w.free("q")
	w.want(map[string]string{"r": "c"})
}

func TestPodsShareAClaimUpToItsLimit(t *testing.T) {
	w := deviceWorld(t, "a")
	w.node("b", func(n *corev1.Node) { n.Status.Capacity[corev1.ResourcePods] = resource.MustParse("300") })
	w.Create(gpus("b", 1), gpuClaim("shared"))
	for i := range resourcev1.ResourceClaimReservedForMaxSize + 1 {
		w.pod(fmt.Sprintf("p%03d", i), claiming("shared", "shared"))
	}
	for range 3 { // finalizer, reservations, bindings
		w.loop.Step()
	}
	if w.on("p000") != "b" || w.on("p255") != "b" {
		t.Fatalf("after three plans the pods are on %q and %q", w.on("p000"), w.on("p255"))
	}
	w.says("p256", "0/2 nodes are available: 2 resourceclaim in use.")
	w.Remove(ct.Get[*corev1.Pod](w.Cluster, "p000"))
	ct.EditStatus(w.Cluster, "shared", func(c *resourcev1.ResourceClaim) { c.Status.ReservedFor = c.Status.ReservedFor[1:] })
	w.want(map[string]string{"p256": "b"})
}

func TestAPodWaitsForItsClaimClassAndSlice(t *testing.T) {
	w := deviceWorld(t, "a")
	w.pod("p", func(p *corev1.Pod) {
		p.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "c", ResourceClaimTemplateName: new("template")}}
	})
	w.settle()
	if w.why("p").Status != "" {
		t.Errorf("a pod whose claim is being generated has the condition %v", w.why("p"))
	}
	ct.EditStatus(w.Cluster, "p", func(p *corev1.Pod) {
		p.Status.ResourceClaimStatuses = []corev1.PodResourceClaimStatus{{Name: "c", ResourceClaimName: new("p-c")}}
	})
	w.says("p", `0/1 nodes are available: 1 could not find ResourceClaim "default/p-c".`)
	w.Create(gpuClaim("p-c", func(r *resourcev1.ExactDeviceRequest) { r.DeviceClassName = "late" }))
	w.says("p", "0/1 nodes are available: 1 ResourceClaim default/p-c was not created for Pod default/p")
	ct.Edit(w.Cluster, "p-c", func(c *resourcev1.ResourceClaim) {
		c.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(ct.Get[*corev1.Pod](w.Cluster, "p"), corev1.SchemeGroupVersion.WithKind("Pod"))}
	})
	w.says("p", "0/1 nodes are available: 1 request r: device class late does not exist.")
	w.Create(&resourcev1.DeviceClass{ObjectMeta: metav1.ObjectMeta{Name: "late"}})
	w.says("p", "0/1 nodes are available: 1 cannot allocate all claims.")
	w.Create(gpus("a", 1))
	w.want(map[string]string{"p": "a"})
}

func TestASelectorThatFailsKeepsThePodOffAllNodes(t *testing.T) {
	w := deviceWorld(t, "a", "b")
	w.Create(gpus("a", 1), gpus("b", 1, func(d *resourcev1.Device) { d.Attributes = nil }))
	w.gpuPod("p", func(r *resourcev1.ExactDeviceRequest) {
		r.Selectors = selecting(`device.attributes["gpu.example.com"].node != ""`)
	})
	w.says("p", "0/2 nodes are available: 2 claim c0: selector #0")
	w.Remove(ct.Get[*resourcev1.ResourceSlice](w.Cluster, "poolb"))
	w.want(map[string]string{"p": "a"})
}

func TestAnUnusedClaimThatIsAllocatedElsewhereIsDeallocated(t *testing.T) {
	w := deviceWorld(t, "a", "b")
	w.Create(gpus("a", 1), gpus("b", 1), gpuClaim("c"))
	w.pod("first", claiming("c"), pinned("a"))
	w.settle()
	w.pod("second", claiming("c"), pinned("b"))
	w.says("second", "0/2 nodes are available: 1 node(s) didn't match Pod's node affinity/selector, 1 resourceclaim not available on the node.")
	w.Remove(ct.Get[*corev1.Pod](w.Cluster, "first"))
	ct.EditStatus(w.Cluster, "c", func(c *resourcev1.ResourceClaim) { c.Status.ReservedFor = nil })
	w.want(map[string]string{"second": "b"})
}

func TestThePrioritizedListChoosesTheNode(t *testing.T) {
	w := deviceWorld(t, "a", "b")
	c := gpuClaim("c")
	c.Spec.Devices.Requests[0] = resourcev1.DeviceRequest{Name: "r", FirstAvailable: []resourcev1.DeviceSubRequest{
		{Name: "two", DeviceClassName: "gpu", Count: 2}, {Name: "one", DeviceClassName: "gpu"}}}
	w.Create(gpus("a", 1), gpus("b", 2), c)
	w.pod("p", claiming("c"))
	w.want(map[string]string{"p": "b"})
}

func TestAdminAccessTakesNoDevice(t *testing.T) {
	w := deviceWorld(t, "a")
	w.Create(gpus("a", 1))
	admin := func(r *resourcev1.ExactDeviceRequest) { r.AdminAccess = new(true) }
	w.gpuPod("1-admin", admin)
	w.gpuPod("2-user")
	w.gpuPod("3-admin", admin)
	w.want(map[string]string{"1-admin": "a", "2-user": "a", "3-admin": "a"})
}

func TestConsumableCapacity(t *testing.T) {
	w := deviceWorld(t, "a")
	w.Create(gpus("a", 1, func(d *resourcev1.Device) {
		d.AllowMultipleAllocations = new(true)
		d.Capacity = map[resourcev1.QualifiedName]resourcev1.DeviceCapacity{"memory": {Value: resource.MustParse("8Gi")}}
	}))
	for _, name := range []string{"p", "q", "r"} {
		w.gpuPod(name, func(r *resourcev1.ExactDeviceRequest) {
			r.Capacity = &resourcev1.CapacityRequirements{Requests: map[resourcev1.QualifiedName]resource.Quantity{"memory": resource.MustParse("3Gi")}}
		})
	}
	w.want(map[string]string{"p": "a", "q": "a", "r": ""})
	p := w.claim("p").Status.Allocation.Devices.Results[0]
	q := w.claim("q").Status.Allocation.Devices.Results[0]
	if *p.ShareID == *q.ShareID {
		t.Errorf("both shares have the ID %s", *p.ShareID)
	}
	w.free("p")
	w.want(map[string]string{"r": "a"})
}

func TestPartitionsShareTheirCounters(t *testing.T) {
	w := deviceWorld(t, "a")
	memory := func(amount string) map[string]resourcev1.Counter {
		return map[string]resourcev1.Counter{"memory": {Value: resource.MustParse(amount)}}
	}
	counters := gpus("a", 0)
	partitions := gpus("a", 3, func(d *resourcev1.Device) {
		d.ConsumesCounters = []resourcev1.DeviceCounterConsumption{{CounterSet: "card", Counters: memory("4Gi")}}
	})
	counters.Name = "counters"
	counters.Spec.SharedCounters = []resourcev1.CounterSet{{Name: "card", Counters: memory("8Gi")}}
	counters.Spec.Pool.ResourceSliceCount = 2
	partitions.Spec.Pool.ResourceSliceCount = 2
	w.Create(counters, partitions)
	for _, name := range []string{"p", "q", "r"} {
		w.gpuPod(name)
	}
	w.want(map[string]string{"p": "a", "q": "a", "r": ""})
}

func TestDeviceTaintRules(t *testing.T) {
	w := deviceWorld(t, "a")
	w.Create(gpus("a", 2), &resourcev1.DeviceTaintRule{ObjectMeta: metav1.ObjectMeta{Name: "repair"}, Spec: resourcev1.DeviceTaintRuleSpec{
		DeviceSelector: &resourcev1.DeviceTaintSelector{Pool: new("poola")},
		Taint:          resourcev1.DeviceTaint{Key: "repair", Effect: resourcev1.DeviceTaintEffectNoSchedule}}})
	w.gpuPod("plain")
	w.gpuPod("tolerant", func(r *resourcev1.ExactDeviceRequest) {
		r.Tolerations = []resourcev1.DeviceToleration{{Key: "repair", Operator: resourcev1.DeviceTolerationOpExists}}
	})
	w.want(map[string]string{"plain": "", "tolerant": "a"})
	w.Remove(ct.Get[*resourcev1.DeviceTaintRule](w.Cluster, "repair"))
	w.want(map[string]string{"plain": "a"})
}

func TestBindingConditions(t *testing.T) {
	w := deviceWorld(t, "a")
	w.Create(gpus("", 1, func(d *resourcev1.Device) {
		d.BindsToNode = new(true)
		d.BindingConditions = []string{"Attached"}
		d.BindingFailureConditions = []string{"Broken"}
	}))
	report := func(condition string) {
		ct.EditStatus(w.Cluster, "p", func(c *resourcev1.ResourceClaim) {
			c.Status.Devices = []resourcev1.AllocatedDeviceStatus{{Driver: gpuDriver, Pool: "pool", Device: "d0", Conditions: []metav1.Condition{{
				Type: condition, Status: metav1.ConditionTrue, Reason: "Test", LastTransitionTime: metav1.NewTime(w.Now)}}}}
		})
	}
	allocatedAnew := func(after string) {
		t.Helper()
		old := w.claim("p").Status.Allocation.AllocationTimestamp
		w.says("p", "0/1 nodes are available: 1 device binding "+after)
		if s := w.claim("p").Status; !old.Before(s.Allocation.AllocationTimestamp) || len(s.Devices) > 0 {
			t.Fatalf("the claim's status is %v", s)
		}
	}
	w.gpuPod("p")
	w.want(map[string]string{"p": ""})
	report("Broken")
	allocatedAnew("failed: claim=p, reason=Test")
	w.Now = w.Now.Add(10 * time.Minute)
	allocatedAnew("timeout")
	report("Attached")
	w.want(map[string]string{"p": "a"})
}

func gpuContainer(name string, n int64) corev1.Container {
	amount := corev1.ResourceList{"example.com/gpu": *resource.NewQuantity(n, resource.DecimalSI)}
	return corev1.Container{Name: name, Image: "image", Resources: corev1.ResourceRequirements{Requests: amount, Limits: amount}}
}

func oneGPU(p *corev1.Pod) { p.Spec.Containers = []corev1.Container{gpuContainer("main", 1)} }

func TestADeviceClassProvidesAnExtendedResource(t *testing.T) {
	w := deviceWorld(t, "a")
	w.node("plugin", func(n *corev1.Node) { n.Status.Capacity["example.com/gpu"] = resource.MustParse("1") })
	w.Create(gpus("a", 3))
	w.pod("1-big", oneGPU, func(p *corev1.Pod) {
		p.Spec.InitContainers = []corev1.Container{gpuContainer("small", 1), gpuContainer("large", 3)}
	})
	w.pod("2-small", oneGPU)
	w.pod("3-late", oneGPU)
	w.want(map[string]string{"1-big": "a", "2-small": "plugin"})
	w.says("3-late", "0/2 nodes are available: 1 Insufficient example.com/gpu, 1 cannot allocate all claims.")
	claims := ct.List[*resourcev1.ResourceClaim](w.Cluster)
	status := ct.Get[*corev1.Pod](w.Cluster, "1-big").Status.ExtendedResourceClaimStatus
	if len(claims) != 1 || claims[0].Name != status.ResourceClaimName || len(claims[0].Status.Allocation.Devices.Results) != 3 {
		t.Fatalf("the claims are %v, and the pod's status is %v", claims, status)
	}
	var got []string
	for _, m := range status.RequestMappings {
		got = append(got, m.ContainerName+" "+m.RequestName)
	}
	want := []string{"large container-1-request-0", "main container-2-request-0", "large container-2-request-0", "small container-2-request-0"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestTheClaimOfAnExtendedResourceIsDeletedWhenItsNodeIsLost(t *testing.T) {
	w := deviceWorld(t, "a")
	w.Create(gpus("a", 1))
	w.pod("p", oneGPU)
	w.loop.Step()
	w.loop.Step()
	w.Remove(ct.Get[*corev1.Node](w.Cluster, "a"))
	w.node("plugin", func(n *corev1.Node) { n.Status.Capacity["example.com/gpu"] = resource.MustParse("1") })
	w.want(map[string]string{"p": "plugin"})
	claims := ct.List[*resourcev1.ResourceClaim](w.Cluster)
	p := ct.Get[*corev1.Pod](w.Cluster, "p")
	if len(claims) > 0 || p.Status.ExtendedResourceClaimStatus != nil {
		t.Errorf("the claims are %v, and the pod's status is %v", claims, p.Status)
	}
}
