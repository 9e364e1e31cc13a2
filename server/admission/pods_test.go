package admission_test

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/objects/failover"
)

func TestAnUpdateKeepsTheStoredDefaultTolerations(t *testing.T) {
	lost := func(key string, seconds int64) corev1.Toleration {
		return corev1.Toleration{Key: key, Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoExecute, TolerationSeconds: &seconds}
	}
	type list = []corev1.Toleration
	released := list{lost(corev1.TaintNodeNotReady, 2), lost(corev1.TaintNodeUnreachable, 2),
		{Key: corev1.TaintNodeMemoryPressure, Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoSchedule}}
	longer := lost(corev1.TaintNodeNotReady, 9)
	for name, tc := range map[string]struct{ old, sent, want list }{
		"left out":      {released, nil, released},
		"unchanged":     {released, released, released},
		"other seconds": {released, list{longer}, list{longer, released[1], released[2]}},
		"not a default": {list{lost("own", 1)}, nil, nil},
	} {
		pod := &corev1.Pod{Spec: corev1.PodSpec{Tolerations: tc.sent}}
		err := admission.DefaultTolerations(5)(t.Context(), &admission.Attributes{Operation: admission.Update, Object: pod,
			Old: &corev1.Pod{Spec: corev1.PodSpec{Tolerations: tc.old}}})
		if diff := cmp.Diff(tc.want, pod.Spec.Tolerations); diff != "" || err != nil {
			t.Errorf("%s: %v %s", name, err, diff)
		}
	}
}

// Holt's toleration counts as 300 s for a pod that cannot move. A user's toleration of the same length does not.
func TestAUsersTolerationIsToldFromTheDefault(t *testing.T) {
	admit := func(a admission.Attributes) (own []string) {
		t.Helper()
		if err := admission.DefaultTolerations(2)(t.Context(), &a); err != nil {
			t.Fatal(err)
		}
		pod := a.Object.(*corev1.Pod)
		for _, toleration := range pod.Spec.Tolerations {
			if !failover.IsDefault(pod, &toleration, 2) {
				own = append(own, toleration.Key)
			}
		}
		return own
	}
	pod := &corev1.Pod{}
	pod.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "ReplicaSet", Controller: new(true)}}
	pod.Spec.Tolerations = []corev1.Toleration{{Key: corev1.TaintNodeUnreachable, Operator: corev1.TolerationOpExists,
		Effect: corev1.TaintEffectNoExecute, TolerationSeconds: new(int64(2))}}
	created := admit(admission.Attributes{Operation: admission.Create, Object: pod})
	afterWebhook := admit(admission.Attributes{Operation: admission.Create, Object: pod, Mutated: true})
	replaced := pod.DeepCopy()
	replaced.Annotations = nil
	updated := admit(admission.Attributes{Operation: admission.Update, Object: replaced, Old: pod})
	for _, own := range [][]string{created, afterWebhook, updated} {
		if !slices.Equal(own, []string{corev1.TaintNodeUnreachable}) {
			t.Fatalf("the user's tolerations: %v when created, %v after a webhook, %v after an update", created, afterWebhook, updated)
		}
	}
}
