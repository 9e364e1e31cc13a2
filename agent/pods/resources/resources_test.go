package resources_test

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/pods/resources"
)

func cpu(amount string) corev1.ResourceList {
	return corev1.ResourceList{corev1.ResourceCPU: resource.MustParse(amount)}
}

func pod(uid types.UID, request string, priority int32) *corev1.Pod {
	return &corev1.Pod{ObjectMeta: metav1.ObjectMeta{UID: uid}, Spec: corev1.PodSpec{Priority: &priority,
		Containers: []corev1.Container{{Name: "main", Resources: corev1.ResourceRequirements{Requests: cpu(request)}}}}}
}

func TestAnAllocationOutlivesAChangeOfTheSpec(t *testing.T) {
	before := pod("a", "1", 0)
	larger := pod("a", "2", 0)
	podLevel := pod("a", "1", 0)
	podLevel.Spec.Resources = &corev1.ResourceRequirements{Requests: cpu("3")}
	a := resources.Desired(before)
	if !a.Matches(pod("a", "1000m", 0)) {
		t.Error("another spelling of the request counts as a resize")
	}
	for _, after := range []*corev1.Pod{larger, podLevel} {
		if got := a.ApplyTo(after); !apiequality.Semantic.DeepEqual(got, before) || a.Matches(after) {
			t.Errorf("applied to %+v: %+v", after.Spec, got.Spec)
		}
	}
}

// Pods a and b have one of the node's four CPUs each. Pod a has waited longer.
func TestTheQueueOfResizes(t *testing.T) {
	for name, c := range map[string]struct {
		a, b    *corev1.Pod
		granted string
	}{
		"both fit exactly":              {pod("a", "2", 0), pod("b", "2", 0), "ab"},
		"the longer wait wins":          {pod("a", "3", 0), pod("b", "2", 0), "a"},
		"priority beats the wait":       {pod("a", "3", 0), pod("b", "2", 1), "b"},
		"too large blocks no other pod": {pod("a", "4", 1), pod("b", "3", 0), "b"},
		"shrinking frees nothing early": {pod("a", "500m", 0), pod("b", "3500m", 0), "a"},
	} {
		all := map[types.UID]resources.Demand{
			"a": {Allocated: cpu("1"), Pending: c.a, Since: time.Unix(1, 0)},
			"b": {Allocated: cpu("1"), Pending: c.b, Since: time.Unix(2, 0)},
		}
		granted := ""
		for _, uid := range []types.UID{"a", "b"} {
			if resources.Lacks(cpu("4"), all, uid) == "" {
				granted += string(uid)
			}
		}
		if granted != c.granted {
			t.Errorf("%s: granted %q, want %q", name, granted, c.granted)
		}
	}
}

func TestOnlyMoreThanTheWholeNodeIsInfeasible(t *testing.T) {
	for request, want := range map[string]bool{"4": false, "4001m": true} {
		if why := resources.Infeasible(cpu("4"), pod("a", request, 0)); (why != "") != want {
			t.Errorf("%s: %q", request, why)
		}
	}
}

func TestRoundingARequestNeedsNoRestart(t *testing.T) {
	c := &corev1.Container{
		Resources:    corev1.ResourceRequirements{Requests: cpu("2m")},
		ResizePolicy: []corev1.ContainerResizePolicy{{ResourceName: corev1.ResourceCPU, RestartPolicy: corev1.RestartContainer}},
	}
	for allocated, want := range map[string]bool{"1500u": false, "2m": false, "1m": true} {
		if got := resources.NeedsRestart(c, &corev1.ResourceRequirements{Requests: cpu(allocated)}); got != want {
			t.Errorf("from %s to 2m: restart is %t", allocated, got)
		}
	}
}
