package horizontalpodautoscaler_test

import (
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

func TestASleepingTargetIsNotResized(t *testing.T) {
	needsTwo := func(s *autoscalingv2.HorizontalPodAutoscalerSpec) {
		s.ScaleTargetRef.Kind = "Deployment"
		s.MinReplicas = new(int32(2))
	}
	inWorld(t, 0, needsTwo, func(w *world) {
		w.Create(&appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Name: "web"},
			Spec: appsv1.DeploymentSpec{Selector: &metav1.LabelSelector{MatchLabels: app}, Template: ct.Template(app, "app")}})
		sizeIn := func(phase appsleep.Phase) int32 {
			ct.EditStatus(w.Cluster, "web", func(d *appsv1.Deployment) { appsleep.SetStatus(d, appsleep.Status{Phase: phase}) })
			w.cycle()
			return *ct.Get[*appsv1.Deployment](w.Cluster, "web").Spec.Replicas
		}
		for _, phase := range []appsleep.Phase{appsleep.Asleep, appsleep.Waking} {
			if size := sizeIn(phase); size != 1 {
				w.t.Fatalf("%d replicas in the phase %s", size, phase)
			}
			w.condition(autoscalingv2.ScalingActive, corev1.ConditionUnknown, "TargetAsleep")
		}
		if size := sizeIn(appsleep.Awake); size != 2 {
			w.t.Fatalf("%d replicas after the wake", size)
		}
	})
}
