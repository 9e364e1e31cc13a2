package resourceclaim_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/resourceclaim"
)

type (
	claim    = resourcev1.ResourceClaim
	consumer = resourcev1.ResourceClaimConsumerReference
)

type world struct {
	*ct.Cluster
	t    *testing.T
	loop *ct.Loop
}

func newWorld(t *testing.T) *world {
	c := ct.New(t)
	return &world{c, t, c.Loop(resourceclaim.New())}
}

func (w *world) settle() {
	w.t.Helper()
	w.Settle(nil, w.loop)
	w.Idle(w.loop)
}

func oneDevice() resourcev1.ResourceClaimSpec {
	return resourcev1.ResourceClaimSpec{Devices: resourcev1.DeviceClaim{Requests: []resourcev1.DeviceRequest{
		{Name: "r", Exactly: &resourcev1.ExactDeviceRequest{DeviceClassName: "gpu"}}}}}
}

func template() *resourcev1.ResourceClaimTemplate {
	return &resourcev1.ResourceClaimTemplate{ObjectMeta: metav1.ObjectMeta{Name: "t"}, Spec: resourcev1.ResourceClaimTemplateSpec{
		ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"team": "a"}}, Spec: oneDevice()}}
}

func podWith(name, node string, entries ...corev1.PodResourceClaim) *corev1.Pod {
	p := ct.Pod(name, nil)
	p.Spec.NodeName = node
	p.Spec.ResourceClaims = entries
	return p
}

func fromTemplate(entry string) corev1.PodResourceClaim {
	return corev1.PodResourceClaim{Name: entry, ResourceClaimTemplateName: new("t")}
}

var shared = corev1.PodResourceClaim{Name: "gpu", ResourceClaimName: new("shared")}

// allocate does what the scheduler does.
func (w *world) allocate(name string, pods ...string) {
	w.t.Helper()
	ct.Edit(w.Cluster, name, func(c *claim) { c.Finalizers = []string{resourcev1.Finalizer} })
	w.settle()
	ct.EditStatus(w.Cluster, name, func(c *claim) {
		c.Status.Allocation = &resourcev1.AllocationResult{Devices: resourcev1.DeviceAllocationResult{
			Results: []resourcev1.DeviceRequestAllocationResult{{Request: "r", Driver: "d.example.com", Pool: "p", Device: "d0"}}}}
		for _, pod := range pods {
			c.Status.ReservedFor = append(c.Status.ReservedFor, consumer{Resource: "pods", Name: pod, UID: ct.Get[*corev1.Pod](w.Cluster, pod).UID})
		}
	})
	w.settle()
}

func (w *world) end(pod string) {
	ct.EditStatus(w.Cluster, pod, func(p *corev1.Pod) { p.Status.Phase = corev1.PodSucceeded })
	w.settle()
}

// want checks the claim's consumers. The claim has its allocation and finalizer exactly if it has a consumer.
func (w *world) want(name string, consumers ...string) {
	w.t.Helper()
	c := ct.Get[*claim](w.Cluster, name)
	var got []string
	for _, r := range c.Status.ReservedFor {
		got = append(got, r.Name)
	}
	if held := len(consumers) > 0; !slices.Equal(got, consumers) || held != (c.Status.Allocation != nil) || held != (len(c.Finalizers) > 0) {
		w.t.Fatalf("consumers %v, want %v; finalizers %v, allocation %v", got, consumers, c.Finalizers, c.Status.Allocation)
	}
}

func (w *world) wantFailure(text string) {
	w.t.Helper()
	events := ct.List[*corev1.Event](w.Cluster)
	if len(events) != 1 || events[0].Reason != "FailedResourceClaimCreation" || !strings.Contains(events[0].Message, text) {
		w.t.Fatalf("want one Event with %q: %+v", text, events)
	}
}

func TestATemplateGivesEachEntryAClaimUntilThePodEnds(t *testing.T) {
	w := newWorld(t)
	name := strings.Repeat("p", 200) // the names of both claims are cut to the same beginning
	w.Create(template(), podWith(name, "", fromTemplate("a"), fromTemplate("b"), shared))
	w.settle()
	pod := ct.Get[*corev1.Pod](w.Cluster, name)
	statuses := pod.Status.ResourceClaimStatuses
	if len(statuses) != 2 || len(ct.List[*claim](w.Cluster)) != 2 {
		t.Fatalf("%+v", statuses)
	}
	for _, s := range statuses {
		c := ct.Get[*claim](w.Cluster, *s.ResourceClaimName)
		if !metav1.IsControlledBy(c, pod) || c.Annotations[resourcev1.PodResourceClaimAnnotation] != s.Name || c.Labels["team"] != "a" {
			t.Errorf("%+v", c.ObjectMeta)
		}
	}
	w.allocate(*statuses[0].ResourceClaimName, name)
	w.want(*statuses[0].ResourceClaimName, name)
	w.end(name)
	if left := ct.List[*claim](w.Cluster); len(left) > 0 {
		t.Errorf("left: %+v", left)
	}
}

func TestAPodWaitsForItsTemplateAndGetsADeletedClaimAgain(t *testing.T) {
	w := newWorld(t)
	w.Create(podWith("p", "", fromTemplate("a")))
	w.settle()
	w.wantFailure(`PodResourceClaim a: resource claim template "t" not found`)
	w.Create(template())
	w.Settle(nil, w.loop)
	first := ct.List[*claim](w.Cluster)[0]
	w.Delete(first)
	w.Settle(nil, w.loop)
	name := *ct.Get[*corev1.Pod](w.Cluster, "p").Status.ResourceClaimStatuses[0].ResourceClaimName
	if ct.Get[*claim](w.Cluster, name).UID == first.UID {
		t.Error("the claim is the deleted one")
	}
}

func TestARefusedClaimIsOneEvent(t *testing.T) {
	w := newWorld(t)
	w.Create(template(), podWith("p", "", fromTemplate("a")))
	w.Reject = func(obj fsm.Value) error {
		if _, ok := obj.(*claim); ok {
			return apierrors.NewForbidden(resourcev1.Resource("resourceclaims"), obj.GetName(), errors.New("exceeded quota"))
		}
		return nil
	}
	for range 3 {
		w.loop.Step()
	}
	w.wantFailure("exceeded quota")
}

func TestASharedClaimIsFreedAfterItsLastPod(t *testing.T) {
	w := newWorld(t)
	w.Create(&claim{ObjectMeta: metav1.ObjectMeta{Name: "shared"}, Spec: oneDevice()},
		podWith("ends", "n1", shared), podWith("is-replaced", "n1", shared), podWith("terminates", "n1", shared), podWith("unbound", "", shared))
	w.allocate("shared", "ends", "is-replaced", "terminates", "unbound")
	w.end("ends")
	w.Remove(ct.Get[*corev1.Pod](w.Cluster, "is-replaced"))
	w.Create(podWith("is-replaced", "", shared))
	w.Delete(ct.Get[*corev1.Pod](w.Cluster, "terminates"))
	w.settle()
	w.want("shared", "terminates", "unbound")
	w.Create(podWith("placed", "n1", shared))
	w.Delete(ct.Get[*corev1.Pod](w.Cluster, "unbound"))
	w.settle()
	w.want("shared", "terminates", "placed")
	w.Remove(ct.Get[*corev1.Pod](w.Cluster, "terminates"))
	w.end("placed")
	w.want("shared")
}

func TestADeletedClaimGoesAfterItsConsumers(t *testing.T) {
	w := newWorld(t)
	for _, name := range []string{"shared", "idle"} {
		w.Create(&claim{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: oneDevice()})
		w.allocate(name)
	}
	ct.EditStatus(w.Cluster, "shared", func(c *claim) {
		c.Status.ReservedFor = []consumer{{APIGroup: "example.com", Resource: "jobs", Name: "foreign", UID: "1"}}
	})
	for _, c := range ct.List[*claim](w.Cluster) {
		w.Delete(c)
	}
	w.Create(podWith("late", "n1", shared))
	w.settle()
	w.want("shared", "foreign")
	ct.EditStatus(w.Cluster, "shared", func(c *claim) { c.Status.ReservedFor = nil })
	w.settle()
	if left := ct.List[*claim](w.Cluster); len(left) > 0 {
		t.Errorf("left: %+v", left)
	}
}

func TestAnAllocationByHandStays(t *testing.T) {
	w := newWorld(t)
	w.Create(&claim{ObjectMeta: metav1.ObjectMeta{Name: "shared"}, Spec: oneDevice()}, podWith("p", "n1", shared))
	w.allocate("shared")
	ct.Edit(w.Cluster, "shared", func(c *claim) { c.Finalizers = nil })
	w.end("p")
	if s := ct.Get[*claim](w.Cluster, "shared").Status; s.Allocation == nil || s.ReservedFor != nil {
		t.Errorf("%+v", s)
	}
}

func TestAClaimForExtendedResourcesEndsWithItsPod(t *testing.T) {
	w := newWorld(t)
	w.Create(podWith("p", ""))
	owner := metav1.NewControllerRef(ct.Get[*corev1.Pod](w.Cluster, "p"), corev1.SchemeGroupVersion.WithKind("Pod"))
	w.Create(&claim{Spec: oneDevice(), ObjectMeta: metav1.ObjectMeta{Name: "p-extended", OwnerReferences: []metav1.OwnerReference{*owner},
		Annotations: map[string]string{resourcev1.ExtendedResourceClaimAnnotation: "true"}}})
	w.allocate("p-extended", "p")
	ct.EditStatus(w.Cluster, "p", func(p *corev1.Pod) { p.Status.Phase = corev1.PodFailed })
	w.Settle(nil, w.loop)
	if left := ct.List[*claim](w.Cluster); len(left) > 0 {
		t.Errorf("left: %+v", left)
	}
}
