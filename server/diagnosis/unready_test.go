package diagnosis_test

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

func TestAPodThatItsNodeStopsIsNotTakenForOneThatStarts(t *testing.T) {
	c := ct.New(t)
	c.Create(ct.Node("n1", 10, time.Now()))
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "mine"}, Spec: ct.Template(nil, "app").Spec}
	pod.Spec.NodeName = "n1"
	pod.Status = corev1.PodStatus{Phase: corev1.PodRunning, Conditions: []corev1.PodCondition{
		{Type: corev1.PodReady, Status: corev1.ConditionFalse, Reason: corev1.PodReasonTerminationByKubelet, Message: "no room"}}}
	c.Put(pod)
	if f := findingWith(t, c, nil, "pods", "node n1 is stopping it: no room"); f.Next != "wait for the pod to stop" {
		t.Errorf("the next step is %q", f.Next)
	}
}
