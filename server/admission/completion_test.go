package admission_test

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/server/admission"
)

func completedPod(t *testing.T, manifest string) (*corev1.Pod, []string) {
	t.Helper()
	pod := &corev1.Pod{}
	if err := yaml.UnmarshalStrict([]byte(manifest), pod); err != nil {
		t.Fatal(err)
	}
	a := &admission.Attributes{Operation: admission.Create, Object: pod}
	if err := admission.CompletePod()(t.Context(), a); err != nil {
		t.Fatal(err)
	}
	return pod, a.Warnings
}

func TestPodLevelResourcesDefaultFromTheContainers(t *testing.T) {
	for _, test := range []struct {
		own, container, want string
		class                corev1.PodQOSClass
	}{
		{"limits: {cpu: 4, memory: 2Gi}", "", "limits: {cpu: 4, memory: 2Gi}, requests: {cpu: 4, memory: 2Gi}", corev1.PodQOSGuaranteed},
		{"limits: {cpu: 4, memory: 2Gi}", "requests: {cpu: 1}", "limits: {cpu: 4, memory: 2Gi}, requests: {cpu: 1, memory: 2Gi}", corev1.PodQOSBurstable},
		{"requests: {cpu: 2}", "requests: {cpu: 1}, limits: {cpu: 1}", "limits: {cpu: 2}, requests: {cpu: 2}", corev1.PodQOSBurstable},
		{"requests: {cpu: 2}", "requests: {cpu: 1, ephemeral-storage: 1}", "requests: {cpu: 2}", corev1.PodQOSBurstable},
	} {
		pod, _ := completedPod(t, "spec: {resources: {"+test.own+"}, containers: [{resources: {"+test.container+"}}]}")
		var want corev1.ResourceRequirements
		if err := yaml.UnmarshalStrict([]byte("{"+test.want+"}"), &want); err != nil {
			t.Fatal(err)
		}
		if !equality.Semantic.DeepEqual(pod.Spec.Resources, &want) || pod.Status.QOSClass != test.class {
			t.Errorf("%s with %s: got %v, %s", test.own, test.container, pod.Spec.Resources, pod.Status.QOSClass)
		}
	}
}

func TestAnAppArmorAnnotationSetsTheProfile(t *testing.T) {
	const key = "container.apparmor.security.beta.kubernetes.io/"
	pod, warnings := completedPod(t, "{metadata: {annotations: {"+key+"a: localhost/strict, "+key+"b: runtime/default}},"+
		" spec: {containers: [{name: a}, {name: b}]}}")
	if sc := pod.Spec.Containers[0].SecurityContext; sc == nil || *sc.AppArmorProfile.LocalhostProfile != "strict" {
		t.Errorf("a has %v", sc)
	}
	if sc := pod.Spec.Containers[1].SecurityContext; sc != nil || len(warnings) != 1 || !strings.Contains(warnings[0], key+"a") {
		t.Errorf("b has %v; warnings: %q", sc, warnings)
	}
}

func TestANewPhaseOfAVolumeGetsItsTime(t *testing.T) {
	now := time.Unix(1000, 0)
	volume := &corev1.PersistentVolume{Status: corev1.PersistentVolumeStatus{Phase: corev1.VolumeBound}}
	a := &admission.Attributes{Operation: admission.Update, Subresource: "status", Object: volume, Old: &corev1.PersistentVolume{}}
	err := admission.VolumePhaseTime(func() time.Time { return now })(t.Context(), a)
	if since := volume.Status.LastPhaseTransitionTime; err != nil || since == nil || !since.Time.Equal(now) {
		t.Error(since, err)
	}
}

func TestANewEffectOfADeviceTaintGetsItsTime(t *testing.T) {
	rule := func(effect resourcev1.DeviceTaintEffect, added int64) *resourcev1.DeviceTaintRule {
		return &resourcev1.DeviceTaintRule{Spec: resourcev1.DeviceTaintRuleSpec{
			Taint: resourcev1.DeviceTaint{Effect: effect, TimeAdded: new(metav1.Unix(added, 0))}}}
	}
	for want, next := range map[int64]*resourcev1.DeviceTaintRule{1: rule("None", 1), 2: rule("NoExecute", 2), 1000: rule("NoExecute", 1)} {
		a := &admission.Attributes{Operation: admission.Update, Object: next, Old: rule("None", 1)}
		err := admission.DeviceTaintTime(func() time.Time { return time.Unix(1000, 0) })(t.Context(), a)
		if got := next.Spec.Taint.TimeAdded.Unix(); err != nil || got != want {
			t.Errorf("got %d, want %d: %v", got, want, err)
		}
	}
}
