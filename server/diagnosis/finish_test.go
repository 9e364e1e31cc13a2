package diagnosis_test

import (
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/holtapi"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/deployment"
	"github.com/holt-project/holt/server/controllers/replicaset"
	"github.com/holt-project/holt/server/diagnosis"
)

func TestAFinishedDeploymentHasNoProblem(t *testing.T) {
	c := ct.New(t)
	labels := map[string]string{"app": "seed"}
	template := ct.Template(labels, "seed")
	template.Annotations = map[string]string{composepod.MayFinishAnnotation: "true"}
	c.Create(&appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Name: "seed"},
		Spec: appsv1.DeploymentSpec{Selector: &metav1.LabelSelector{MatchLabels: labels}, Template: template}})
	c.Create(&corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: "seed"}, Spec: corev1.ServiceSpec{ClusterIP: corev1.ClusterIPNone, Selector: labels}})
	loops := c.Loops(deployment.New(), replicaset.New())
	c.Settle(c.Kubelet("n1"), loops...)
	ct.Edit(c, ct.List[*appsv1.ReplicaSet](c)[0].Name, func(rs *appsv1.ReplicaSet) {
		rs.Annotations[composepod.FinishedReplicasAnnotation] = "1"
	})
	c.Settle(c.Kubelet("n1"), loops...)

	x := diagnosis.Examiner{View: c.Store.View(), Now: time.Now().Add(time.Hour)}
	o, _ := x.View.Get(fsm.Key{Resource: "deployments.apps", Namespace: "default", Name: "seed"})
	if d := x.Examine(t.Context(), o); len(d.Findings) > 0 || d.Level != holtapi.LevelFinished || d.State != "has finished" {
		t.Errorf("got %+v", d)
	}
	o, _ = x.View.Get(fsm.Key{Resource: "services", Namespace: "default", Name: "seed"})
	if d := x.Examine(t.Context(), o); len(d.Findings) > 0 {
		t.Errorf("its Service has the findings %+v", d.Findings)
	}
}
