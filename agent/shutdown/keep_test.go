package shutdown_test

import (
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/shutdown"
	"github.com/holt-project/holt/internal/podrules"
)

var (
	emptyDir = corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}
	hostPath = corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: "/srv"}}
	claim    = corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}
)

func podOf(controller, name string, volumes ...corev1.VolumeSource) *corev1.Pod {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name, UID: types.UID(name)}}
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	if controller == "Job" {
		pod.Spec.RestartPolicy = corev1.RestartPolicyNever
	}
	if controller != "" {
		pod.OwnerReferences = []metav1.OwnerReference{{Kind: controller, Controller: new(true)}}
	}
	pod.Spec.Containers = []corev1.Container{{VolumeMounts: []corev1.VolumeMount{{Name: "v"}}}}
	for _, source := range volumes {
		pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: "v", VolumeSource: source})
	}
	return pod
}

func TestPodsThatCannotBeReplacedWithoutALossAreKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode()
		n.pods = []*corev1.Pod{
			podOf("", "bare"), podOf("ReplicaSet", "host-path", hostPath), podOf("StatefulSet", "scratch", emptyDir),
			podOf("StatefulSet", "stateless"), podOf("ReplicaSet", "claim", claim, emptyDir), podOf("Job", "job", emptyDir),
		}
		m := n.manager(shutdown.Periods{All: 30 * time.Second, Critical: 10 * time.Second})
		start(t, m.Run)
		<-m.Begin()
		if got := slices.Sorted(maps.Keys(n.suspended)); !slices.Equal(got, []types.UID{"bare", "host-path", "scratch"}) {
			t.Errorf("suspended %q", got)
		}
		if got := n.all(); !slices.Equal(got, []string{"0 stateless 18s", "0 claim 18s", "0 job 18s"}) {
			t.Errorf("ended %q", got)
		}
		if n.suspended["bare"].Err() != nil {
			t.Fatal("the suspension was lifted during the shutdown")
		}
		m.CallOff()
		if n.suspended["bare"].Err() == nil {
			t.Error("the suspension outlasts a shutdown that was called off")
		}
	})
}

func TestAReplicaIsKeptOnlyIfItGetsAStandIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode()
		n.pods = []*corev1.Pod{podOf("ReplicaSet", "rolling"), podOf("ReplicaSet", "recreate")}
		m := n.manager(shutdown.Periods{All: 30 * time.Second, Critical: 10 * time.Second})
		start(t, m.Run)
		done := m.Begin()
		time.Sleep(300 * time.Millisecond)
		marked := podOf("ReplicaSet", "rolling")
		marked.Annotations = map[string]string{podrules.MoveAnnotation: "{}"}
		n.mu.Lock()
		n.pods[0] = marked
		n.mu.Unlock()
		<-done
		if got := n.all(); n.suspended["rolling"] == nil || !slices.Equal(got, []string{"1 recreate 17s"}) {
			t.Errorf("suspended %v, ended %q", n.suspended, got)
		}
	})
}
