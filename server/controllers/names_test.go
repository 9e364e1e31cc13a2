package controllers_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/daemonset"
	"github.com/holt-project/holt/server/controllers/deployment"
	"github.com/holt-project/holt/server/controllers/job"
	"github.com/holt-project/holt/server/controllers/replicaset"
	"github.com/holt-project/holt/server/controllers/statefulset"
)

// The writer refuses invalid metadata, so a pod and an event exist only if all names and labels on the way are valid.
func TestOwnersWithLongNames(t *testing.T) {
	labels := map[string]string{"a": "b"}
	selector := &metav1.LabelSelector{MatchLabels: labels}
	template := ct.Template(labels, "i")
	once := *template.DeepCopy()
	once.Spec.RestartPolicy = corev1.RestartPolicyNever
	// Wherever a name is cut, one of the dotted names has a dot there.
	long := []string{strings.Repeat("a", 253), strings.Repeat("a.", 126) + "a", "a" + strings.Repeat("a.", 125) + "aa"}
	for _, tc := range []struct {
		owner fsm.Value
		names []string
	}{
		{&appsv1.Deployment{Spec: appsv1.DeploymentSpec{Selector: selector, Template: template}}, long},
		{&appsv1.ReplicaSet{Spec: appsv1.ReplicaSetSpec{Selector: selector, Template: template}}, long},
		{&corev1.ReplicationController{Spec: corev1.ReplicationControllerSpec{Template: &template}}, long},
		{&appsv1.DaemonSet{Spec: appsv1.DaemonSetSpec{Selector: selector, Template: template}}, long},
		{&batchv1.Job{Spec: batchv1.JobSpec{ManualSelector: ptr.To(true), Selector: selector, Template: once}}, long},
		{&appsv1.StatefulSet{Spec: appsv1.StatefulSetSpec{Selector: selector, Template: template}}, []string{long[0][:61]}},
	} {
		for _, name := range tc.names {
			t.Run(fmt.Sprintf("%T %.3s", tc.owner, name), func(t *testing.T) {
				c := ct.New(t)
				owner := tc.owner.DeepCopyObject().(fsm.Value)
				owner.SetName(name)
				c.Create(ct.Node("n", 10, c.Time()), owner)
				c.Settle(nil, c.Loops(deployment.New(), replicaset.New(), replicaset.NewReplicationControllers(),
					daemonset.New(), job.New(), statefulset.New())...)
				if n := len(ct.List[*corev1.Pod](c)); n != 1 {
					t.Errorf("%d pods", n)
				}
				if !slices.ContainsFunc(ct.List[*corev1.Event](c), func(e *corev1.Event) bool { return e.InvolvedObject.UID == owner.GetUID() }) {
					t.Error("the owner has no event")
				}
			})
		}
	}
}

func TestEventNamesAreValid(t *testing.T) {
	for _, about := range []string{"web", "My_budget", "system:role", "-a", "a..b", "a.-b", "a-", strings.Repeat("a.", 150)} {
		name := controllers.Event{Reason: "Test"}.Name("test", ct.Pod(about, nil))
		if errs := validation.IsDNS1123Subdomain(name); len(errs) > 0 || about == "web" && !strings.HasPrefix(name, "web.") {
			t.Errorf("%q: %v", name, errs)
		}
	}
}

func TestStoredReplicaSetWithInvalidName(t *testing.T) {
	c := ct.New(t)
	labels := map[string]string{"a": "b"}
	name := strings.Repeat("a", 261)
	rs := &appsv1.ReplicaSet{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name},
		Spec: appsv1.ReplicaSetSpec{Selector: &metav1.LabelSelector{MatchLabels: labels}, Template: ct.Template(labels, "i")}}
	if err := c.Try(controllers.Create, rs, false); !apierrors.IsInvalid(err) {
		t.Fatalf("creating it: %v", err)
	}
	c.Put(rs)
	ct.Edit(c, name, func(rs *appsv1.ReplicaSet) { rs.Spec.Replicas = ptr.To[int32](2) })
	c.Settle(nil, c.Loop(replicaset.New()))
	rs = ct.Get[*appsv1.ReplicaSet](c, name)
	if rs.Status.Replicas != 2 {
		t.Errorf("status %+v", rs.Status)
	}
	c.Delete(rs)
	if _, there := ct.Find[*appsv1.ReplicaSet](c, name); there {
		t.Error("the ReplicaSet was not deleted")
	}
}

// An older release put the whole name of the revision into the label. An upgrade must not replace such a pod.
func TestStoredPodWithLongRevisionLabel(t *testing.T) {
	c := ct.New(t)
	labels := map[string]string{"a": "b"}
	name := strings.Repeat("a", 61)
	c.Create(&appsv1.StatefulSet{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: appsv1.StatefulSetSpec{
		PodManagementPolicy: appsv1.ParallelPodManagement, Selector: &metav1.LabelSelector{MatchLabels: labels},
		Template: ct.Template(labels, "i")}})
	loop := c.Loop(statefulset.New())
	c.Settle(nil, loop)
	pod := ct.Get[*corev1.Pod](c, name+"-0")
	c.Remove(pod)
	pod.Labels[appsv1.StatefulSetRevisionLabel] = ct.Get[*appsv1.StatefulSet](c, name).Status.UpdateRevision
	c.Put(pod)
	c.Settle(nil, loop)
	if s := ct.Get[*appsv1.StatefulSet](c, name).Status; ct.Get[*corev1.Pod](c, pod.Name).UID != pod.UID || s.UpdatedReplicas != 1 {
		t.Errorf("the pod counts as outdated: %+v", s)
	}
}
