package fit_test

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/holt-project/holt/agent/pods/fit"
)

func list(text string) corev1.ResourceList {
	out := corev1.ResourceList{}
	for pair := range strings.FieldsSeq(text) {
		name, amount, _ := strings.Cut(pair, "=")
		out[corev1.ResourceName(name)] = resource.MustParse(amount)
	}
	return out
}

func reason(r *fit.Rejection) string {
	if r == nil {
		return ""
	}
	return r.Reason
}

func TestResources(t *testing.T) {
	for _, c := range []struct{ pod, other, node, want string }{
		{"cpu=1", "cpu=1", "cpu=2 pods=2", ""},
		{"", "", "pods=1", "OutOfpods"},
		{"cpu=0 memory=1", "cpu=3", "cpu=2 memory=1", ""},
		{"memory=2 ephemeral-storage=2", "", "memory=1 ephemeral-storage=1", "OutOfmemory"},
		{"cpu=10P", "", "cpu=2", "OutOfcpu"},
		{"memory=1", "memory=100E", "memory=1Gi", "OutOfmemory"},
		{"example.com/gpu=1", "", "", ""},
		{"example.com/gpu=1", "example.com/gpu=1", "example.com/gpu=1", "OutOfexample.com/gpu"},
		{"hugepages-2Mi=2Mi", "", "", "OutOfhugepages-2Mi"},
	} {
		if got := reason(fit.Resources(list(c.pod), []corev1.ResourceList{list(c.other)}, list(c.node))); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
	r := fit.Resources(list("cpu=1500m"), []corev1.ResourceList{list("cpu=1")}, list("cpu=2"))
	if r == nil || r.Message != "Node didn't have enough resource: cpu, requested: 1500, used: 1000, capacity: 2000" {
		t.Errorf("rejection %+v", r)
	}
}

func TestPorts(t *testing.T) {
	pod := func(ip string, protocol corev1.Protocol, port int32) *corev1.Pod {
		ports := []corev1.ContainerPort{{ContainerPort: 1}, {HostIP: ip, Protocol: protocol, HostPort: port}}
		return &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Ports: ports}}}}
	}
	initializing := &corev1.Pod{Spec: corev1.PodSpec{InitContainers: pod("", "", 80).Spec.Containers}}
	sidecar := initializing.DeepCopy()
	always := corev1.ContainerRestartPolicyAlways
	sidecar.Spec.InitContainers[0].RestartPolicy = &always
	a := pod("192.0.2.1", "TCP", 80)
	for b, want := range map[*corev1.Pod]string{
		pod("192.0.2.1", "TCP", 80): "NodePorts", pod("", "", 80): "NodePorts", pod("0.0.0.0", "TCP", 80): "NodePorts", sidecar: "NodePorts",
		pod("192.0.2.2", "TCP", 80): "", pod("", "UDP", 80): "", pod("", "TCP", 81): "", initializing: "",
	} {
		if reason(fit.Ports(a, []*corev1.Pod{b})) != want || reason(fit.Ports(b, []*corev1.Pod{a})) != want {
			t.Errorf("%+v: want %q", b.Spec, want)
		}
	}
}

func TestTaints(t *testing.T) {
	pod := &corev1.Pod{Spec: corev1.PodSpec{Tolerations: []corev1.Toleration{{Key: "team", Value: "a"}}}}
	for taint, want := range map[corev1.Taint]string{
		{Key: "team", Value: "a", Effect: corev1.TaintEffectNoExecute}:  "",
		{Key: "team", Value: "b", Effect: corev1.TaintEffectNoExecute}:  "TaintToleration",
		{Key: "team", Value: "b", Effect: corev1.TaintEffectNoSchedule}: "",
	} {
		if got := reason(fit.Taints(pod, &corev1.Node{Spec: corev1.NodeSpec{Taints: []corev1.Taint{taint}}})); got != want {
			t.Errorf("%+v: %q, want %q", taint, got, want)
		}
	}
}

func TestOS(t *testing.T) {
	for _, c := range []struct{ label, field, want string }{
		{"linux", "linux", ""}, {"windows", "linux", "PodOSSelectorNodeLabelDoesNotMatch"}, {"linux", "windows", "PodOSNotSupported"},
	} {
		pod := &corev1.Pod{Spec: corev1.PodSpec{OS: &corev1.PodOS{Name: corev1.OSName(c.field)}}}
		pod.Labels = map[string]string{corev1.LabelOSStable: c.label}
		if got := reason(fit.OS(pod)); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
