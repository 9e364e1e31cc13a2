package diagnosis_test

import (
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/holtapi"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/diagnosis"
)

func TestAPlanWarnsOnlyAboutAGuardThatTheUserAskedFor(t *testing.T) {
	for _, strategy := range []appsv1.DeploymentStrategyType{appsv1.RecreateDeploymentStrategyType, appsv1.RollingUpdateDeploymentStrategyType} {
		for value, want := range map[string]int{guard.Automatic: 0, "true": 1, "30s": 1} {
			c := ct.New(t)
			labels := map[string]string{"app": "web"}
			c.Create(&appsv1.Deployment{
				ObjectMeta: metav1.ObjectMeta{Name: "web", Annotations: map[string]string{guard.Annotation: value}},
				Spec: appsv1.DeploymentSpec{
					Selector: &metav1.LabelSelector{MatchLabels: labels}, Template: ct.Template(labels, "v1"),
					Strategy: appsv1.DeploymentStrategy{Type: strategy},
				},
			})
			var planned holtapi.PlannedObject
			planned.Kind = "Deployment"
			planned.Namespace = ct.Get[*appsv1.Deployment](c, "web").Namespace
			planned.Name = "web"
			preview := diagnosis.Preview{SiteBackends: func(fsm.View) map[fsm.Key]bool { return nil }}
			preview.Reviewer(c.Store.View(), nil)(&planned)
			if len(planned.Warnings) != want {
				t.Errorf("%s with the guard %q: got the warnings %q", strategy, value, planned.Warnings)
			}
		}
	}
}
