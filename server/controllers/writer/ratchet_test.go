package writer_test

import (
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/deployment"
	"github.com/holt-project/holt/server/controllers/replicaset"
	"github.com/holt-project/holt/server/objects/writepath"
)

// storeUnchecked changes a stored object without validation, as an earlier release could.
func storeUnchecked[T fsm.Value](c *ct.Cluster, name string, change func(T)) {
	obj := ct.Get[T](c, name)
	change(obj)
	c.Put(obj)
}

func TestAStoredTemplateThatBreaksARuleStillGetsPods(t *testing.T) {
	c := ct.New(t)
	labels := map[string]string{"app": "web"}
	c.Create(&appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Name: "web"},
		Spec: appsv1.DeploymentSpec{Selector: &metav1.LabelSelector{MatchLabels: labels}, Template: ct.Template(labels, "a")}})
	storeUnchecked(c, "web", func(d *appsv1.Deployment) { d.Spec.Template.Spec.HostnameOverride = new("Not_Valid") })
	c.Settle(c.Kubelet("node"), c.Loops(deployment.New(), replicaset.New())...)
	pods := ct.List[*corev1.Pod](c)
	if len(pods) != 1 || *pods[0].Spec.HostnameOverride != "Not_Valid" {
		t.Fatalf("pods: %v", pods)
	}

	another := ct.Pod("another", labels)
	another.Namespace = "default"
	another.OwnerReferences = pods[0].OwnerReferences
	another.Spec.HostnameOverride = new("Another_Error")
	if err := c.Try(controllers.Create, another, false); err == nil {
		t.Error("created a pod with an error that its owner does not have")
	}
	if err := writepath.ValidateCreate(c.Kinds.Of(pods[0]), pods[0]); err == nil {
		t.Error("a client could create the same pod")
	}
}

func TestAStoredObjectThatBreaksARuleStaysWritable(t *testing.T) {
	c := ct.New(t)
	p := ct.Pod("p", nil)
	p.Finalizers = []string{"example.com/a"}
	c.Create(p)
	storeUnchecked(c, "p", func(p *corev1.Pod) {
		p.Spec.HostnameOverride = new("Not_Valid")
		p.Spec.TerminationGracePeriodSeconds = new(int64(-1))
		p.Status.Conditions = []corev1.PodCondition{{Type: "not valid"}}
	})
	k := c.Kinds.Of(p)
	update := func(change func(*corev1.Pod)) error {
		old := pod(c, "p")
		next := old.DeepCopy()
		change(next)
		if err := writepath.BeforeUpdate(k, next, old, nil); err != nil {
			t.Fatal(err)
		}
		return writepath.ValidateUpdate(k, next, old)
	}
	if err := update(func(p *corev1.Pod) {
		p.Finalizers = nil
		p.Spec.Containers[0].Image = "b"
	}); err != nil {
		t.Error(err)
	}
	if err := update(func(p *corev1.Pod) { p.Spec.Containers[0].Image = "" }); err == nil || strings.Contains(err.Error(), "hostnameOverride") {
		t.Errorf("want only the new error, got %v", err)
	}
	for _, part := range []string{"status", "resize", "ephemeralcontainers"} {
		if errs := k.Subresources[part].Update(pod(c, "p"), pod(c, "p")); len(errs) > 0 {
			t.Errorf("%s: %v", part, errs)
		}
	}
	worse := pod(c, "p")
	worse.Status.PodIP = "not valid"
	if errs := k.Subresources["status"].Update(pod(c, "p"), worse); len(errs) != 1 {
		t.Errorf("want only the new error, got %v", errs)
	}

	ct.EditStatus(c, "p", func(p *corev1.Pod) { p.Status.Phase = corev1.PodFailed })
	c.Delete(pod(c, "p"))
	ct.Edit(c, "p", func(p *corev1.Pod) { p.Finalizers = nil })
	if _, found := ct.Find[*corev1.Pod](c, "p"); found {
		t.Error("the pod was not removed")
	}
}
