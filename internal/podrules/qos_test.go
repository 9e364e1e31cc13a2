package podrules_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/podrules"
)

// The classes are those of ComputePodQOS in Kubernetes v1.37.
func TestComputeQOS(t *testing.T) {
	const full = "{limits: {cpu: 1, memory: 1Gi}}"
	for _, c := range []struct {
		pod, init, container string
		want                 corev1.PodQOSClass
	}{
		{container: "{}", want: "BestEffort"},
		{container: "{limits: {example.com/gpu: 1}}", want: "BestEffort"},
		{container: "{requests: {cpu: 0}}", want: "BestEffort"},
		{container: "{limits: {cpu: 0, memory: 0}}", want: "BestEffort"},
		{container: "{requests: {cpu: 1}}", want: "Burstable"},
		{container: "{limits: {cpu: 1}}", want: "Burstable"},
		{container: "{limits: {cpu: 0, memory: 1Gi}}", want: "Burstable"},
		{container: full, want: "Guaranteed"},
		{container: "{limits: {cpu: 1, memory: 1Gi}, requests: {cpu: 1000m}}", want: "Guaranteed"},
		{container: "{limits: {cpu: 1, memory: 1Gi}, requests: {cpu: 500m}}", want: "Burstable"},
		{container: "{limits: {cpu: 1, memory: 1Gi}, requests: {cpu: 0}}", want: "Burstable"},
		{init: "{limits: {cpu: 1}}", container: "{}", want: "Burstable"},
		{init: "{}", container: full, want: "Burstable"},
		{init: full, container: full, want: "Guaranteed"},
		{pod: full, container: "{}", want: "Guaranteed"},
		{pod: "{requests: {cpu: 1}}", container: full, want: "Burstable"},
		{pod: "{}", container: full, want: "Guaranteed"},
		{pod: "{}", container: "{}", want: "BestEffort"},
		{pod: "{requests: {cpu: 0}}", container: "{requests: {memory: 1Gi}}", want: "BestEffort"},
	} {
		text := "resources: " + c.pod + "\ncontainers: [{resources: " + c.container + "}]"
		if c.init != "" {
			text += "\ninitContainers: [{resources: " + c.init + "}]"
		}
		spec := parse[corev1.PodSpec](t, text)
		before := podrules.ComputeQOS(spec)
		podrules.DefaultPod(spec)
		if after := podrules.ComputeQOS(spec); before != c.want || after != c.want {
			t.Errorf("%+v: %s, and with defaults %s", c, before, after)
		}
	}
}

func TestTheStatusDecidesTheQOSClass(t *testing.T) {
	for status, want := range map[string]corev1.PodQOSClass{"{}": "BestEffort", "{qosClass: Burstable}": "Burstable"} {
		if got := podrules.QOSClass(parse[corev1.Pod](t, "{spec: {containers: [{}]}, status: "+status+"}")); got != want {
			t.Errorf("%s: %s", status, got)
		}
	}
}
