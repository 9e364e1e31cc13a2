package endpointslice_test

import (
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

// withOnlyPod returns a world whose Service leads to the ready pod web-0 of a StatefulSet, on the cluster's only node.
func withOnlyPod(t *testing.T) *world {
	w := newWorld(t)
	w.Now = time.Now().Truncate(time.Second)
	set := &appsv1.StatefulSet{ObjectMeta: metav1.ObjectMeta{Name: "web"},
		Spec: appsv1.StatefulSetSpec{Selector: &metav1.LabelSelector{MatchLabels: app}, Template: ct.Template(app, "app")}}
	w.Create(set, ct.Node("n1", 10, w.Now))
	w.pod("web-0", "10.1.0.1", 80, true)
	ct.Edit(w.Cluster, "web-0", func(p *corev1.Pod) {
		p.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(set, appsv1.SchemeGroupVersion.WithKind("StatefulSet"))}
	})
	w.expectHold(false)
	return w
}

func (w *world) expectHold(want bool) {
	w.t.Helper()
	if mark := appsleep.MarkOf(w.settle()); mark.IsReplacing() != want {
		w.t.Fatalf("the mark is %q", mark)
	}
}

func (w *world) deleteOnlyPod() { w.Delete(ct.Get[*corev1.Pod](w.Cluster, "web-0")) }

func TestClientsAreHeldWhileTheOnlyPodIsReplaced(t *testing.T) {
	w := withOnlyPod(t)
	w.deleteOnlyPod()
	w.expectHold(true)
	for _, skipsOldPod := range []bool{true, true, false, false} {
		if mark := appsleep.MarkOf(w.settle()); mark.SkipsTerminating() != skipsOldPod {
			t.Fatalf("the mark is %q", mark)
		}
		w.Now = w.Now.Add(2 * time.Second)
	}
	w.Now = w.Now.Add(time.Minute) // the time counts again once the old pod has stopped serving
	w.expectHold(true)
	w.Remove(ct.Get[*corev1.Pod](w.Cluster, "web-0"))
	w.expectHold(true)
	w.pod("web-0", "10.1.0.2", 80, true)
	w.Now = w.Now.Add(29 * time.Second)
	w.expectHold(true)
	w.Now = w.Now.Add(time.Second)
	w.expectHold(false)
}

func TestClientsAreHeldIfThePodIsGoneAtOnce(t *testing.T) {
	w := withOnlyPod(t)
	w.Remove(ct.Get[*corev1.Pod](w.Cluster, "web-0"))
	w.expectHold(true)
	w.Now = w.Now.Add(30 * time.Second)
	w.expectHold(false)
}

func TestClientsAreHeldForTheMoveOfAVolume(t *testing.T) {
	w := withOnlyPod(t)
	pod := ct.Get[*corev1.Pod](w.Cluster, "web-0")
	pod.Spec.Volumes = []corev1.Volume{{Name: "data", VolumeSource: corev1.VolumeSource{
		PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}}}
	w.Put(pod)
	ct.Edit(w.Cluster, "n1", func(n *corev1.Node) { n.Spec.Unschedulable = true })
	w.deleteOnlyPod()
	w.expectHold(true)
}

func TestOtherServicesWithoutEndpointsHoldNoClients(t *testing.T) {
	for name, change := range map[string]func(*world){
		"a crash": func(w *world) { w.status("web-0", func(p *corev1.Pod) { ct.SetReady(p, false, w.Now) }) },
		"scaled to zero": func(w *world) {
			ct.Edit(w.Cluster, "web", func(s *appsv1.StatefulSet) { s.Spec.Replicas = new(int32(0)) })
			w.deleteOnlyPod()
		},
		"another pod is ready": func(w *world) {
			w.pod("other", "10.1.0.2", 80, true)
			w.deleteOnlyPod()
		},
		"a pinned pod without a volume is drained": func(w *world) {
			ct.Edit(w.Cluster, "n1", func(n *corev1.Node) { n.Spec.Unschedulable = true })
			w.deleteOnlyPod()
		},
		"the policy Local": func(w *world) {
			ct.Edit(w.Cluster, "web", func(s *corev1.Service) { s.Spec.InternalTrafficPolicy = new(corev1.ServiceInternalTrafficPolicyLocal) })
			w.deleteOnlyPod()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := withOnlyPod(t)
			change(w)
			w.expectHold(false)
		})
	}
}
