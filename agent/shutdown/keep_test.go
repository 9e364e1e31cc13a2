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

var defaultPeriods = shutdown.Periods{All: 30 * time.Second, Critical: 10 * time.Second}

// replica returns a pod with a controller, and with the leader's decision unless that is empty.
func replica(name, decision string) *corev1.Pod {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name, UID: types.UID(name)}}
	pod.Annotations = map[string]string{podrules.ShutdownAnnotation: decision}
	pod.OwnerReferences = []metav1.OwnerReference{{Kind: "ReplicaSet", Controller: new(true)}}
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	return pod
}

func TestTheLeaderDecidesWhichPodsTerminate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode("once")
		bare := replica("bare", "")
		bare.OwnerReferences = nil
		n.pods = append(n.pods, bare, replica("stays", podrules.StayAtShutdown), replica("leaves", ""))
		m := n.manager(defaultPeriods)
		start(t, m.Run)
		done := m.Begin()
		time.Sleep(990 * time.Millisecond)
		n.mu.Lock()
		n.pods[3] = replica("leaves", podrules.TerminateAtShutdown)
		n.mu.Unlock()
		<-done
		if got := slices.Sorted(maps.Keys(n.suspended)); !slices.Equal(got, []types.UID{"bare", "stays"}) {
			t.Errorf("suspended %q", got)
		}
		if got := n.all(); !slices.Equal(got, []string{"1 once 17s", "1 leaves 17s"}) {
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

func TestWithoutALeaderPodsStay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode()
		n.pods = []*corev1.Pod{replica("web", "")}
		m := n.manager(defaultPeriods)
		start(t, m.Run)
		<-m.Begin()
		if waited := time.Since(n.begun); n.suspended["web"] == nil || len(n.all()) > 0 || waited != 3*time.Second {
			t.Errorf("after %s: suspended %v, ended %q", waited, n.suspended, n.all())
		}
	})
}

func TestAPodTerminatesIfOneOfItsContainersHasSucceeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode()
		for name, exitCode := range map[string]int32{"succeeded": 0, "crashed": 1} {
			pod := replica(name, podrules.StayAtShutdown)
			pod.Spec.RestartPolicy = corev1.RestartPolicyOnFailure
			state := corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: exitCode}}
			pod.Status.ContainerStatuses = []corev1.ContainerStatus{{State: state}}
			n.pods = append(n.pods, pod)
		}
		m := n.manager(defaultPeriods)
		start(t, m.Run)
		<-m.Begin()
		if n.suspended["crashed"] == nil || !slices.Equal(n.all(), []string{"0 succeeded 18s"}) {
			t.Errorf("suspended %v, ended %q", n.suspended, n.all())
		}
	})
}
