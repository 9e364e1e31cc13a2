package nodelifecycle_test

import (
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/objects/podmove"
)

// shutDown announces the shutdown of a pod's node, and returns the pod as the leader leaves it. No time passes.
func (a *app) shutDown(pod *corev1.Pod) *corev1.Pod {
	node := ct.Get[*corev1.Node](a.Cluster, pod.Spec.NodeName)
	node.Status.Conditions[0] = corev1.NodeCondition{Type: corev1.NodeReady, Status: corev1.ConditionFalse, Message: podrules.ShuttingDownMessage}
	node.Spec.Taints = []corev1.Taint{{Key: corev1.TaintNodeNotReady, Effect: corev1.TaintEffectNoSchedule}}
	a.Put(node)
	a.settle()
	return ct.Get[*corev1.Pod](a.Cluster, pod.Name)
}

func TestAShutdownStartsStandInsAtOnce(t *testing.T) {
	scenario(t, "reboot", web(1), func(a *app) {
		original := a.shutDown(a.pods()[0])
		node := original.Spec.NodeName
		standIn := podmove.StandInOf(a.Store.View(), original)
		if standIn == nil || standIn.Spec.NodeName == node || !podutil.Ready(standIn) {
			a.t.Fatalf("the stand-in is %+v", standIn)
		}
		a.setLost(node, true)
		a.run(time.Minute)
		a.bringBack(node)
		a.run(time.Minute)
		pods := a.pods()
		if len(pods) != 1 || pods[0].UID != original.UID || pods[0].Annotations[podrules.ShutdownAnnotation] != "" {
			a.t.Errorf("%d pods are left of %s, and the first is %+v", len(pods), original.Name, pods[0].ObjectMeta)
		}
	})
}

func TestOnlyPodsThatLoseNothingLeaveAtAShutdown(t *testing.T) {
	recreated := func(source corev1.VolumeSource, nodeSelector map[string]string) *appsv1.Deployment {
		d := web(1)
		d.Spec.Strategy.Type = appsv1.RecreateDeploymentStrategyType
		spec := &d.Spec.Template.Spec
		spec.NodeSelector = nodeSelector
		spec.Volumes = []corev1.Volume{{Name: "v", VolumeSource: source}}
		spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "v", MountPath: "/v"}}
		return d
	}
	secret := corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{SecretName: "v"}}
	for name, c := range map[string]struct {
		deployment *appsv1.Deployment
		want       string
	}{
		"stand-in": {web(1), podrules.StayAtShutdown},
		"no files": {recreated(secret, nil), podrules.TerminateAtShutdown},
		"pinned":   {recreated(secret, map[string]string{corev1.LabelHostname: "a"}), podrules.StayAtShutdown},
		"emptyDir": {recreated(corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}, nil), podrules.StayAtShutdown},
		"hostPath": {recreated(corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: "/srv"}}, nil), podrules.StayAtShutdown},
	} {
		scenario(t, name, c.deployment, func(a *app) {
			if got := a.shutDown(a.pods()[0]).Annotations[podrules.ShutdownAnnotation]; got != c.want {
				a.t.Errorf("the decision is %q, want %q", got, c.want)
			}
		})
	}
}
