package diagnosis_test

import (
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/deployment"
	"github.com/holt-project/holt/server/controllers/replicaset"
	"github.com/holt-project/holt/server/controllers/statefulset"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/objects/keptconfig"
	"github.com/holt-project/holt/server/objects/sleeping"
)

func TestTheVersionsThatAnAppWouldWakeWithAreChecked(t *testing.T) {
	labels := map[string]string{"app": "mine"}
	selector := &metav1.LabelSelector{MatchLabels: labels}
	needing := func(settings string) corev1.PodTemplateSpec {
		template := ct.Template(labels, "app")
		source := &corev1.ConfigMapEnvSource{LocalObjectReference: corev1.LocalObjectReference{Name: settings}}
		template.Spec.Containers[0].EnvFrom = []corev1.EnvFromSource{{ConfigMapRef: source}}
		return template
	}
	settle := func(c *ct.Cluster) {
		c.Settle(c.Kubelet("n1"), c.Loops(deployment.New(), replicaset.New(), statefulset.New())...)
	}
	asleep := appsleep.Status{Phase: appsleep.Asleep, Since: time.Now()}
	updateDeployment := func(change func(*appsv1.Deployment)) func(*ct.Cluster) string {
		return func(c *ct.Cluster) string {
			c.Create(&appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Name: "mine"}, Spec: appsv1.DeploymentSpec{Selector: selector, Template: needing("old")}})
			settle(c)
			ct.Edit(c, "mine", func(d *appsv1.Deployment) {
				d.Spec.Template = needing("new")
				change(d)
			})
			settle(c)
			for _, set := range ct.List[*appsv1.ReplicaSet](c) {
				if guard.StateOf(set.Annotations) == guard.Trying {
					ct.Edit(c, set.Name, func(set *appsv1.ReplicaSet) { set.Annotations[guard.StateAnnotation] = string(guard.Rejected) })
				}
			}
			settle(c)
			ct.EditStatus(c, "mine", func(d *appsv1.Deployment) { appsleep.SetStatus(d, asleep) })
			settle(c)
			return sleeping.Deployments
		}
	}
	updateSetFrom := func(partition int32) func(*ct.Cluster) string {
		return func(c *ct.Cluster) string {
			strategy := appsv1.StatefulSetUpdateStrategy{Type: appsv1.RollingUpdateStatefulSetStrategyType,
				RollingUpdate: &appsv1.RollingUpdateStatefulSetStrategy{Partition: &partition}}
			c.Create(&appsv1.StatefulSet{ObjectMeta: metav1.ObjectMeta{Name: "mine"},
				Spec: appsv1.StatefulSetSpec{Replicas: new(int32(2)), Selector: selector, Template: needing("old"), UpdateStrategy: strategy}})
			settle(c)
			ct.Edit(c, "mine", func(set *appsv1.StatefulSet) { set.Spec.Template = needing("new") })
			settle(c)
			ct.EditStatus(c, "mine", func(set *appsv1.StatefulSet) { appsleep.SetStatus(set, asleep) })
			settle(c)
			return sleeping.StatefulSets
		}
	}
	addGuard := func(d *appsv1.Deployment) { d.Annotations[guard.Annotation] = "1m" }
	for name, test := range map[string]struct {
		update func(*ct.Cluster) (resource string)
		needs  string
	}{
		"a finished rollout":           {updateDeployment(func(*appsv1.Deployment) {}), "new"},
		"a paused rollout":             {updateDeployment(func(d *appsv1.Deployment) { d.Spec.Paused = true }), "old"},
		"a rejected release":           {updateDeployment(addGuard), "old"},
		"no partition":                 {updateSetFrom(0), "new"},
		"a partition between the pods": {updateSetFrom(1), "old new"},
		"a partition above all pods":   {updateSetFrom(2), "old"},
	} {
		t.Run(name, func(t *testing.T) {
			c := ct.New(t)
			c.Create(ct.Node("n1", 10, time.Now()), &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Name: "default"}})
			key := fsm.Key{Resource: test.update(c), Namespace: "default", Name: "mine"}
			for present, missing := range map[string]string{"old": "new", "new": "old"} {
				c.Create(&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: present}})
				x := diagnosis.Examiner{View: c.Store.View(), Now: time.Now()}
				app, _ := x.View.Get(key)
				isNeeded := strings.Contains(test.needs, missing)
				if couldStart := x.NextPodCouldStart(t.Context(), app); couldStart == isNeeded {
					t.Errorf("without the ConfigMap %s, the next pod could start: %v", missing, couldStart)
				}
				original := &fsm.Object{Key: fsm.Key{Resource: keptconfig.ConfigMaps, Namespace: "default", Name: missing}, Value: &corev1.ConfigMap{}}
				c.Create(keptconfig.NewCopy(original, nil))
				x.View = c.Store.View()
				if !x.NextPodCouldStart(t.Context(), app) {
					t.Errorf("the next pod could not start with a copy of the ConfigMap %s", missing)
				}
				c.Remove(ct.Get[*corev1.ConfigMap](c, keptconfig.CopyKey(original.Key).Name))
				c.Remove(ct.Get[*corev1.ConfigMap](c, present))
			}
		})
	}
}
