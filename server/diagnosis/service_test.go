package diagnosis_test

import (
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

func TestAShortenedListOfLabelsShowsHowManyAreLeftOut(t *testing.T) {
	c := ct.New(t)
	svc := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "mine"}}
	svc.Spec.Selector = map[string]string{"app": "wbe"}
	svc.Spec.Ports = []corev1.ServicePort{{Port: 80}}
	c.Put(svc)
	for _, app := range []string{"cfg", "crash", "img", "web"} {
		c.Put(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: app, Labels: map[string]string{"app": app}}})
	}
	findingWith(t, c, nil, "services", "other pods have app=cfg, app=crash, app=img and 1 more")
}

func TestAServiceWhosePodsHaveFinished(t *testing.T) {
	labels := map[string]string{"app": "migrate"}
	template := ct.Template(labels, "v1")
	meta := metav1.ObjectMeta{Namespace: "default", Name: "migrate", Labels: labels}
	finished := batchv1.JobStatus{Conditions: []batchv1.JobCondition{{Type: batchv1.JobComplete, Status: corev1.ConditionTrue}}}
	for want, owner := range map[string]fsm.Value{
		"no running pod has the labels":                      nil,
		"has finished, so the Service has no ready endpoint": &batchv1.Job{ObjectMeta: meta, Spec: batchv1.JobSpec{Template: template}, Status: finished},
		"has no running pod, so the Service has no ready endpoint": &batchv1.CronJob{ObjectMeta: meta,
			Spec: batchv1.CronJobSpec{JobTemplate: batchv1.JobTemplateSpec{Spec: batchv1.JobSpec{Template: template}}}},
	} {
		c := ct.New(t)
		c.Put(&corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "mine"}, Spec: corev1.ServiceSpec{Selector: labels}})
		c.Put(&corev1.Pod{ObjectMeta: meta, Status: corev1.PodStatus{Phase: corev1.PodSucceeded}})
		if owner != nil {
			c.Put(owner)
		}
		findingWith(t, c, nil, "services", want)
	}
}
