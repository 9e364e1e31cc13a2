package diagnosis_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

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
