package diagnosis_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/deployment"
	"github.com/holt-project/holt/server/controllers/replicaset"
	"github.com/holt-project/holt/server/controllers/statefulset"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/objects/podmove"
)

func withOneNode(t *testing.T) *ct.Cluster {
	c := ct.New(t)
	c.Create(ct.Node("n1", 10, time.Now()), &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Name: "default"}})
	return c
}

func examineApp(t *testing.T, c *ct.Cluster, resource string) ([]holtapi.Finding, apps.Status) {
	x := diagnosis.Examiner{View: c.Store.View(), Now: time.Now()}
	o, _ := x.View.Get(fsm.Key{Resource: resource, Namespace: "default", Name: "mine"})
	return x.Examine(t.Context(), o).Findings, apps.StatusOf(x.View, o, x.Now)
}

func TestAPodFromBeforeTheSecondNodeIsNamed(t *testing.T) {
	c := withOneNode(t)
	labels := map[string]string{"app": "mine"}
	set := &appsv1.StatefulSet{ObjectMeta: metav1.ObjectMeta{Name: "mine"},
		Spec: appsv1.StatefulSetSpec{Selector: &metav1.LabelSelector{MatchLabels: labels}, Template: ct.Template(labels, "app")}}
	c.Create(set)
	c.Settle(c.Kubelet("n1"), c.Loop(statefulset.New()))
	ct.Edit(c, "mine-0", func(p *corev1.Pod) {
		metav1.SetMetaDataAnnotation(&p.ObjectMeta, fence.UnfencedAnnotation, fence.OnlyNode)
	})
	if findings, _ := examineApp(t, c, "statefulsets.apps"); len(findings) > 0 {
		t.Errorf("with one node: %+v", findings)
	}
	c.Create(ct.Node("n2", 10, time.Now()))
	if findings, _ := examineApp(t, c, "statefulsets.apps"); len(findings) != 1 || !strings.Contains(findings[0].Cause, "cannot replace mine-0") {
		t.Errorf("with two nodes: %+v", findings)
	}
}

func TestAnAppWithAReadyStandInIsHealthy(t *testing.T) {
	c := withOneNode(t)
	c.Create(ct.Node("n2", 10, time.Now()))
	labels := map[string]string{"app": "mine"}
	c.Create(&appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Name: "mine"},
		Spec: appsv1.DeploymentSpec{Selector: &metav1.LabelSelector{MatchLabels: labels}, Template: ct.Template(labels, "app")}})
	loops := c.Loops(deployment.New(), replicaset.New())
	c.Settle(c.Kubelet("n1"), loops...)
	ct.EditStatus(c, "n1", func(n *corev1.Node) { n.Status.Conditions[0].Status = corev1.ConditionUnknown })
	original := podmove.Start(ct.List[*corev1.Pod](c)[0], podmove.NodeFailure, time.Now())
	ct.SetReady(original, false, time.Now())
	c.Put(original)

	c.Settle(nil, loops...)
	if findings, status := examineApp(t, c, "deployments.apps"); len(findings) == 0 || status.Health != apps.Down {
		t.Errorf("before the stand-in has started: %+v, %+v", status, findings)
	}
	c.Settle(c.Kubelet("n2"), loops...)
	if findings, status := examineApp(t, c, "deployments.apps"); len(findings) > 0 || status.Health != apps.Healthy || status.Ready != 1 {
		t.Errorf("with a ready stand-in: %+v, %+v", status, findings)
	}
}

func TestTheDiagnosisSaysWhyAPodIsNotReplaced(t *testing.T) {
	c := withOneNode(t)
	c.Create(ct.Node("n2", 10, time.Now()))
	labels := map[string]string{"app": "mine"}
	c.Create(&appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Name: "mine"}, Spec: appsv1.DeploymentSpec{
		Strategy: appsv1.DeploymentStrategy{Type: appsv1.RecreateDeploymentStrategyType},
		Selector: &metav1.LabelSelector{MatchLabels: labels}, Template: ct.Template(labels, "app")}})
	loops := c.Loops(deployment.New(), replicaset.New())
	c.Settle(c.Kubelet("n1"), loops...)
	ct.EditStatus(c, "n1", func(n *corev1.Node) { n.Status.Conditions[0].Status = corev1.ConditionUnknown })
	ct.EditStatus(c, ct.List[*corev1.Pod](c)[0].Name, func(p *corev1.Pod) { ct.SetReady(p, false, time.Now()) })
	c.Settle(nil, loops...)
	if findings, _ := examineApp(t, c, "deployments.apps"); len(findings) != 1 || !strings.Contains(findings[0].Cause, "kept for 5 minutes") {
		t.Errorf("the findings are %+v", findings)
	}

	ct.Edit(c, "mine", func(d *appsv1.Deployment) { d.Spec.Template.Spec.Containers[0].Image = "next" })
	c.Settle(nil, loops...)
	if findings, _ := examineApp(t, c, "deployments.apps"); len(findings) != 1 || !strings.Contains(findings[0].Cause, "the Recreate update") {
		t.Errorf("during an update, the findings are %+v", findings)
	}
}

func TestADeletedNamespaceIsNotBlamedOnTheTemplate(t *testing.T) {
	c := withOneNode(t)
	c.Reject = func(obj fsm.Value) error {
		if _, isPod := obj.(*corev1.Pod); !isPod {
			return nil
		}
		cause := errors.New("unable to create new content in namespace default because it is being terminated")
		return apierrors.NewForbidden(corev1.Resource("pods"), obj.GetName(), cause)
	}
	labels := map[string]string{"app": "mine"}
	c.Create(&appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Name: "mine"},
		Spec: appsv1.DeploymentSpec{Selector: &metav1.LabelSelector{MatchLabels: labels}, Template: ct.Template(labels, "app")}})
	c.Settle(nil, c.Loop(deployment.New()))
	c.Loop(replicaset.New()).Step() // it never settles, because it keeps trying
	if findings, _ := examineApp(t, c, "deployments.apps"); len(findings) != 1 || !strings.Contains(findings[0].Next, "namespace has been deleted") {
		t.Errorf("the findings are %+v", findings)
	}
}

func TestAStandInThatFitsNowhereLeavesTheAppHealthy(t *testing.T) {
	c := withOneNode(t)
	labels := map[string]string{"app": "mine"}
	c.Create(&appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Name: "mine"},
		Spec: appsv1.DeploymentSpec{Selector: &metav1.LabelSelector{MatchLabels: labels}, Template: ct.Template(labels, "app")}})
	loops := c.Loops(deployment.New(), replicaset.New())
	c.Settle(c.Kubelet("n1"), loops...)
	original := podmove.Start(ct.List[*corev1.Pod](c)[0], podmove.Drain, time.Now())
	c.Put(original)
	c.Settle(nil, loops...)
	ct.EditStatus(c, podmove.StandInOf(c.Store.View(), original).Name, func(p *corev1.Pod) {
		p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodScheduled, Status: corev1.ConditionFalse,
			Reason: corev1.PodReasonUnschedulable, LastTransitionTime: metav1.NewTime(time.Now().Add(-time.Hour))}}
	})
	v := c.Store.View()
	app, _ := v.Get(fsm.Key{Resource: "deployments.apps", Namespace: "default", Name: "mine"})
	if status := apps.StatusOf(v, app, time.Now().Add(2*time.Minute)); status.Health != apps.Healthy {
		t.Errorf("the status is %+v", status)
	}
}

func TestAnUpdateDuringAnOutageAdvisesNoDeletion(t *testing.T) {
	c := withOneNode(t)
	labels := map[string]string{"app": "mine"}
	c.Create(&appsv1.StatefulSet{ObjectMeta: metav1.ObjectMeta{Name: "mine"},
		Spec: appsv1.StatefulSetSpec{Selector: &metav1.LabelSelector{MatchLabels: labels}, Template: ct.Template(labels, "app")}})
	loop := c.Loop(statefulset.New())
	c.Settle(c.Kubelet("n1"), loop)
	ct.EditStatus(c, "n1", func(n *corev1.Node) { n.Status.Conditions[0].Status = corev1.ConditionUnknown })
	ct.EditStatus(c, "mine-0", func(p *corev1.Pod) { ct.SetReady(p, false, time.Now()) })
	ct.Edit(c, "mine", func(s *appsv1.StatefulSet) { s.Spec.Template.Spec.Containers[0].Image = "next" })
	c.Settle(nil, loop)
	if findings, _ := examineApp(t, c, "statefulsets.apps"); len(findings) != 1 || !slices.Contains(findings[0].Chain, "node/n1") {
		t.Errorf("the findings are %+v", findings)
	}
}

func TestAShutdownIsNotBlamedOnTheContainer(t *testing.T) {
	c := withOneNode(t)
	labels := map[string]string{"app": "mine"}
	c.Create(&appsv1.StatefulSet{ObjectMeta: metav1.ObjectMeta{Name: "mine"},
		Spec: appsv1.StatefulSetSpec{Selector: &metav1.LabelSelector{MatchLabels: labels}, Template: ct.Template(labels, "app")}})
	c.Settle(c.Kubelet("n1"), c.Loop(statefulset.New()))
	ct.EditStatus(c, "mine-0", func(p *corev1.Pod) {
		ct.SetReady(p, false, time.Now())
		suspended := corev1.ContainerStatus{Name: p.Spec.Containers[0].Name}
		suspended.State.Waiting = &corev1.ContainerStateWaiting{Reason: podrules.ReasonNodeShutdown}
		suspended.LastTerminationState.Terminated = &corev1.ContainerStateTerminated{Reason: podrules.ReasonNodeShutdown}
		p.Status.ContainerStatuses = []corev1.ContainerStatus{suspended}
	})
	if findings, _ := examineApp(t, c, "statefulsets.apps"); len(findings) != 1 || !strings.Contains(findings[0].Next, "check the pod's node") {
		t.Errorf("the findings are %+v", findings)
	}
}
