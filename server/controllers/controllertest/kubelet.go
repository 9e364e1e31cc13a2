package controllertest

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/controllers"
)

// Kubelet simulates all nodes: scheduled pods become running and ready, and deleted pods are removed.
type Kubelet struct {
	c *Cluster
	// Place, if set, is the node that the kubelet binds unscheduled pods to. It is for tests that run no scheduler.
	Place string
	// Sick is a set of images. A pod whose first container uses one of them runs but never becomes ready.
	Sick map[string]bool
	// Missing is a set of images. A pod whose first container uses one of them stays pending.
	Missing map[string]bool
	// Slow leaves deleted pods in the terminating state.
	Slow bool
	pods int
}

// Kubelet returns a fake kubelet that puts pods on the named node.
func (c *Cluster) Kubelet(place string) *Kubelet {
	return &Kubelet{c: c, Place: place, Sick: map[string]bool{}}
}

// Work advances every pod by one step.
func (k *Kubelet) Work() {
	for _, pod := range List[*corev1.Pod](k.c) {
		k.Turn(pod)
	}
}

// Turn advances one pod by one step: it binds the pod, starts it, or stops it.
func (k *Kubelet) Turn(pod *corev1.Pod) {
	k.c.t.Helper()
	ended := podrules.HasEnded(pod)
	switch {
	case pod.DeletionTimestamp != nil && pod.Spec.NodeName != "":
		k.stop(pod, ended)
	case ended || pod.DeletionTimestamp != nil:
	case pod.Spec.NodeName == "" && k.Place != "":
		pod.Spec.NodeName = k.Place
		k.c.write(controllers.Bind, pod, false)
	case k.Missing[pod.Spec.Containers[0].Image]:
	case pod.Spec.NodeName != "" && pod.Status.PodIP == "":
		k.pods++
		pod.Status.Phase = corev1.PodRunning
		pod.Status.PodIP = fmt.Sprintf("10.1.%d.%d", k.pods/250, k.pods%250+1)
		SetReady(pod, !k.Sick[pod.Spec.Containers[0].Image], k.c.Time())
		k.c.write(controllers.UpdateStatus, pod, false)
	}
}

// stop stops a pod that is being deleted. A pod with finalizers gets the phase Failed, and any other pod is removed at once.
func (k *Kubelet) stop(pod *corev1.Pod, ended bool) {
	switch {
	case k.Slow:
	case len(pod.Finalizers) == 0:
		k.c.Remove(pod)
	case !ended:
		pod.Status.Phase = corev1.PodFailed
		SetReady(pod, false, k.c.Time())
		k.c.write(controllers.UpdateStatus, pod, false)
	}
}

// RejectPending fails all pending pods as a node's admission does, and returns their number.
func (c *Cluster) RejectPending() (count int) {
	for _, pod := range List[*corev1.Pod](c) {
		if pod.Status.Phase == corev1.PodPending {
			count++
			pod.Status.Phase = corev1.PodFailed
			pod.Status.Reason = "OutOfcpu"
			pod.Status.Message = podrules.RejectedPrefix + ": no room"
			c.write(controllers.UpdateStatus, pod, false)
		}
	}
	return count
}

// SetReady sets the pod's Ready condition.
func SetReady(pod *corev1.Pod, ready bool, now time.Time) {
	status := corev1.ConditionFalse
	if ready {
		status = corev1.ConditionTrue
	}
	at := metav1.NewTime(now.Truncate(time.Second))
	for i := range pod.Status.Conditions {
		if c := &pod.Status.Conditions[i]; c.Type == corev1.PodReady {
			if c.Status != status {
				c.Status = status
				c.LastTransitionTime = at
			}
			return
		}
	}
	pod.Status.Conditions = append(pod.Status.Conditions,
		corev1.PodCondition{Type: corev1.PodReady, Status: status, LastTransitionTime: at})
}

// Pod returns a pod with one container.
func Pod(name string, labels map[string]string) *corev1.Pod {
	return &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: labels}, Spec: Template(labels, "app").Spec}
}

// Template returns a pod template with one container that runs the image.
func Template(labels map[string]string, image string) corev1.PodTemplateSpec {
	return corev1.PodTemplateSpec{
		ObjectMeta: metav1.ObjectMeta{Labels: labels},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "c", Image: image}}},
	}
}

// Node returns a ready node with capacity for the given number of pods.
func Node(name string, pods int64, now time.Time) *corev1.Node {
	return &corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{corev1.LabelHostname: name}},
		Status: corev1.NodeStatus{
			Capacity: corev1.ResourceList{
				corev1.ResourceCPU: resource.MustParse("4"), corev1.ResourceMemory: resource.MustParse("8Gi"),
				corev1.ResourcePods: *resource.NewQuantity(pods, resource.DecimalSI)},
			Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue,
				LastTransitionTime: metav1.NewTime(now.Truncate(time.Second))}},
		},
	}
}
