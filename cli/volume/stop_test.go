package volume

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestTheAdviceToStopAPodFitsItsWorkload(t *testing.T) {
	for kind, want := range map[string]string{"ReplicaSet": "kubectl scale", "Job": "kubectl delete job/db -n shop"} {
		owner := metav1.OwnerReference{Kind: kind, Name: "db", Controller: new(true)}
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", OwnerReferences: []metav1.OwnerReference{owner}}}
		if got := (Cluster{}).howToStop(t.Context(), pod); !strings.Contains(got, want) {
			t.Errorf("the advice for a %s is %q, want %q", kind, got, want)
		}
	}
}
