package devices_test

import (
	"context"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/grpc"
	"github.com/holt-project/holt/agent/grpc/grpctest"
	"github.com/holt-project/holt/agent/plugins"
	"github.com/holt-project/holt/internal/testkit"
)

// The messages of DRA drivers.
type (
	results[T any] struct {
		Claims map[string]T `proto:"1"`
	}
	preparedClaim struct {
		Devices []preparedDevice `proto:"1"`
		Error   string           `proto:"2"`
	}
	preparedDevice struct {
		Requests []string `proto:"1"`
		Pool     string   `proto:"2"`
		Name     string   `proto:"3"`
		CDI      []string `proto:"4"`
	}
	report struct {
		Device  pair   `proto:"1"`
		Health  int32  `proto:"2"`
		Message string `proto:"5"`
	}
)

// driver is a DRA driver. Each claim gets the device big for the request of that name, and the device small.
type driver struct {
	journal
	plugins.Plugin
	health repeat[list[report]]
	// refuse puts an error into each claim's result, and skip leaves the results out.
	refuse, skip atomic.Bool
	stop         func()
}

func answerEach[T any](d *driver, method string, result func(claim, failure string) T) grpc.Handler {
	return grpc.Unary(func(ctx context.Context, r *list[triple]) (results[T], error) {
		out := results[T]{map[string]T{}}
		names := []string{}
		for _, c := range r.Items {
			names = append(names, c.Third)
			if !d.skip.Load() {
				out.Claims[c.Second] = result(c.Third, map[bool]string{true: "no power"}[d.refuse.Load()])
			}
		}
		return out, d.note(ctx, method, names...)
	})
}

func (n *node) newDriver(name, version string) *driver {
	d := &driver{Plugin: plugins.Plugin{Name: name, Endpoint: filepath.Join(n.TempDir(), "dra.sock"), Versions: []string{version + ".DRAPlugin", "v1.DRAResourceHealth"}}}
	d.health.set(list[report]{})
	service := "/k8s.io.kubelet.pkg.apis.dra." + version + ".DRAPlugin/"
	d.stop = grpctest.Serve(n, d.Endpoint, grpc.Methods{
		service + "NodePrepareResources": answerEach(d, "Prepare", func(claim, failure string) preparedClaim {
			return preparedClaim{Error: failure, Devices: []preparedDevice{
				{[]string{"big/first-choice"}, "pool", "big", []string{name + "/big=" + claim}}, {[]string{"small"}, "pool", "small", []string{name + "/small=" + claim}}}}
		}),
		service + "NodeUnprepareResources":         answerEach(d, "Unprepare", func(_, failure string) text { return text{failure} }),
		"/v1.DRAResourceHealth/NodeWatchResources": grpc.Streaming(d.health.serve),
	})
	return d
}

func (n *node) drive(d *driver) *driver {
	testkit.Must(n, n.Claims.Register(context.Background(), d.Plugin))
	return d
}

// claim makes a claim of these drivers, reserves it for the pods, and lets their first containers use it.
func (a claimAPI) claim(name string, drivers []string, users ...*corev1.Pod) *resourcev1.ResourceClaim {
	c := &resourcev1.ResourceClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name, UID: types.UID(name + "-of-" + users[0].Name)}}
	c.Status.Allocation = &resourcev1.AllocationResult{}
	for _, d := range drivers {
		c.Status.Allocation.Devices.Results = append(c.Status.Allocation.Devices.Results, resourcev1.DeviceRequestAllocationResult{Driver: d})
	}
	for _, pod := range users {
		c.Status.ReservedFor = append(c.Status.ReservedFor, resourcev1.ResourceClaimConsumerReference{UID: pod.UID})
		pod.Spec.ResourceClaims = append(pod.Spec.ResourceClaims, corev1.PodResourceClaim{Name: "my-" + name, ResourceClaimName: &name})
		own := &pod.Spec.Containers[0].Resources
		own.Claims = append(own.Claims, corev1.ResourceClaim{Name: "my-" + name})
	}
	a[name] = c
	return c
}

var oneDriver = []string{"one.com"}

func plainPod(name string) *corev1.Pod { return newPod(name, corev1.Container{Name: "main"}) }

func (n *node) wantCDI(pod *corev1.Pod, container int, want ...string) {
	n.Helper()
	d, err := n.BeforeStart(n.Context(), pod, &pod.Spec.Containers[container])
	testkit.Must(n, err)
	if diff := cmp.Diff(want, d.CDI); diff != "" {
		n.Error(diff)
	}
}

func TestSharedClaim(t *testing.T) {
	n := newNode(t)
	one := n.drive(n.newDriver("one.com", "v1"))
	two := n.drive(n.newDriver("two.com", "v1beta1"))
	first := plainPod("first")
	second := newPod("second", corev1.Container{Name: "main"}, corev1.Container{Name: "without"})
	n.api.claim("own", oneDriver, first)
	n.api.claim("shared", []string{"one.com", "two.com", "two.com"}, first, second)
	second.Spec.Containers[0].Resources.Claims[0].Request = "big"
	n.prepare(first)
	n.prepare(second)
	one.wantCalls(t, "Prepare own shared")
	two.wantCalls(t, "Prepare shared")
	n.wantCDI(second, 0, "one.com/big=shared", "two.com/big=shared")
	n.wantCDI(second, 1)
	n.release(first)
	one.wantCalls(t, "Unprepare own")

	n.restart()
	n.wantCDI(second, 0, "one.com/big=shared", "two.com/big=shared")
	n.want(n.Release(t.Context(), second.UID), "FailedUnprepareDynamicResources: Failed to unprepare dynamic resources: DRA driver one.com is not registered")
	n.drive(one)
	n.drive(two)
	n.release(second)
	n.release(second)
	one.wantCalls(t, "Unprepare shared")
	two.wantCalls(t, "Unprepare shared")
	n.restart()
	if len(n.Holders()) > 0 {
		t.Errorf("holders: %v", n.Holders())
	}
}

func TestClaimOfExtendedResources(t *testing.T) {
	n := newNode(t)
	p := n.plug(newPlugin(gpu, pluginOptions{}, "a!"), "gpu.sock", "0/1")
	n.drive(n.newDriver("one.com", "v1"))
	pod := newPod("pod", needing("main", gpu, 1), corev1.Container{Name: "without"})
	n.api.claim("extended", oneDriver, pod.DeepCopy())
	pod.Status.ExtendedResourceClaimStatus = &corev1.PodExtendedResourceClaimStatus{ResourceClaimName: "extended",
		RequestMappings: []corev1.ContainerExtendedResourceRequest{{ContainerName: "main", ResourceName: gpu, RequestName: "small"}}}
	n.prepare(pod)
	n.wantCDI(pod, 0, "one.com/small=extended")
	n.wantCDI(pod, 1)
	p.wantCalls(t)
}

// The shim of an older release would refuse the hooks of a CDI spec.
func TestPodOfAnOlderReleaseGetsNoDevices(t *testing.T) {
	n := newNode(t)
	old := newPod("old", needing("main", gpu, 1))
	prepared := plainPod("prepared")
	n.plug(newPlugin(gpu, pluginOptions{PreStart: true}, "a"), "gpu.sock", "1/1")
	d := n.drive(n.newDriver("one.com", "v1"))
	n.api.claim("shared", oneDriver, old, prepared)
	n.prepare(prepared)
	n.wantCDI(old, 0)
	n.release(old)
	d.wantCalls(t, "Prepare shared")
}

func TestClaimsThatAPodMayNotUse(t *testing.T) {
	for want, spoil := range map[string]func(claimAPI, *corev1.Pod){
		"fetch ResourceClaim gpu":                             func(api claimAPI, _ *corev1.Pod) { clear(api) },
		"is not allowed to use":                               func(api claimAPI, _ *corev1.Pod) { api["gpu"].Status.ReservedFor[0].UID = "other" },
		"not reserved for the pod (ResourceClaimNotReserved)": func(api claimAPI, _ *corev1.Pod) { api["gpu"].Status.Allocation = nil },
		"driver absent.com is not":                            func(api claimAPI, pod *corev1.Pod) { api.claim("more", []string{"absent.com"}, pod) },
		"Pod is not owner": func(_ claimAPI, pod *corev1.Pod) {
			pod.Spec.ResourceClaims[0] = corev1.PodResourceClaim{Name: "my-gpu", ResourceClaimTemplateName: new("template")}
			pod.Status.ResourceClaimStatuses = []corev1.PodResourceClaimStatus{{Name: "my-gpu", ResourceClaimName: new("gpu")}}
		},
	} {
		n := newNode(t)
		pod := plainPod("pod")
		d := n.drive(n.newDriver("one.com", "v1"))
		n.api.claim("gpu", oneDriver, pod)
		spoil(n.api, pod)
		n.want(n.Prepare(t.Context(), pod), want)
		n.release(pod)
		d.wantCalls(t)
	}
}

func TestFaultyDriver(t *testing.T) {
	n := newNode(t)
	pod := plainPod("pod")
	sharer := plainPod("sharer")
	successor := plainPod("successor")
	d := n.drive(n.newDriver("one.com", "v1"))
	n.api.claim("gpu", oneDriver, pod, sharer)
	d.refuse.Store(true)
	n.want(n.Prepare(t.Context(), pod), "FailedPrepareDynamicResources: Failed to prepare dynamic resources: NodePrepareResources failed for ResourceClaim gpu: no power")
	d.refuse.Store(false)
	d.skip.Store(true)
	n.want(n.Prepare(t.Context(), pod), "skipped ResourceClaim gpu")
	n.want(n.Release(t.Context(), pod.UID), "skipped ResourceClaim gpu") // the driver may have done half of the work
	d.skip.Store(false)

	called := d.hang("Unprepare")
	ctx, cancel := context.WithCancel(t.Context())
	var stuck sync.WaitGroup
	stuck.Go(func() { _ = n.Release(ctx, pod.UID) })
	<-called
	n.want(n.Prepare(t.Context(), sharer), "ResourceClaim gpu is being unprepared")
	n.api.claim("gpu", oneDriver, successor)
	n.want(n.Prepare(t.Context(), successor), "old ResourceClaim with same name gpu and different UID gpu-of-pod still exists")
	other := plainPod("other")
	n.api.claim("other", oneDriver, other)
	n.prepare(other)
	cancel()
	stuck.Wait()
	d.fail("Unprepare", nil)
	n.release(pod)
	n.prepare(successor)
}

func TestRollingUpdateOfADriver(t *testing.T) {
	n := newNode(t)
	pod := plainPod("pod")
	old := n.drive(n.newDriver("one.com", "v1beta1"))
	next := n.newDriver("one.com", "v1")
	if err := n.Claims.Register(t.Context(), old.Plugin); err == nil || !strings.Contains(err.Error(), "already registered") {
		t.Errorf("the same endpoint again: %v", err)
	}
	if n.Claims.Register(t.Context(), plugins.Plugin{Name: "one.com", Versions: []string{"v1alpha4.Node"}}) == nil {
		t.Error("an unknown version was accepted")
	}
	n.api.claim("gpu", oneDriver, pod)
	n.prepare(pod)
	n.drive(next)
	n.Claims.Deregister(t.Context(), old.Plugin)
	n.release(pod)
	old.wantCalls(t, "Prepare gpu")
	next.wantCalls(t, "Unprepare gpu")
}

func TestHealthOfClaims(t *testing.T) {
	n := newNode(t)
	pod := plainPod("pod")
	d := n.drive(n.newDriver("one.com", "v1"))
	n.api.claim("gpu", oneDriver, pod)
	n.prepare(pod)
	d.health.set(list[report]{[]report{{pair{"pool", "big"}, 1, ""}}})
	n.awaitHealth(pod, "claim:my-gpu one.com/big=gpu:Healthy one.com/small=gpu:Unknown")
	pod.Spec.Containers[0].Resources.Claims[0].Request = "small"
	d.health.set(list[report]{[]report{{pair{"pool", "small"}, 2, "too hot"}}})
	n.awaitHealth(pod, "claim:my-gpu/small one.com/small=gpu:Unhealthy too hot")
	d.stop()
	n.awaitHealth(pod, "claim:my-gpu/small one.com/small=gpu:Unknown")
}
