package pods_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/agent/shim/cgroup"
	"github.com/holt-project/holt/internal/podrules/podutil"
)

// A container that forks without end has the processes of its pod, and no more; it ends with its pod.
func TestAForkBomb(t *testing.T) {
	t.Parallel()
	n := newNode(t, func(c *pods.Config) { c.PodPids = 200 })
	pod := newPod("bomb", container("main", "bomb"))
	n.api.create(pod)
	n.waitReady("bomb")
	group, err := cgroup.Open(filepath.Join(n.cfg.CgroupRoot, "besteffort", "pod"+string(pod.UID)))
	if err != nil {
		t.Fatal(err)
	}
	n.await("the pod to have many processes", func() bool {
		all, err := group.Processes()
		return err == nil && len(all) > 10
	})
	n.api.create(newPod("neighbour", container("main", "exit", "0")))
	n.waitPhase("neighbour", corev1.PodSucceeded)
	n.api.delete("bomb", 0)
	n.waitGone("bomb")
}

func TestAContainerThatClosesItsStreams(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.api.create(newPod("mute", container("main", "mute")))
	n.waitReady("mute")
	n.api.delete("mute", 30)
	n.waitGone("mute")
}

// A node that loses its power has neither agent nor shims any more, and files as they were.
func TestANodeThatLosesItsPower(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	kept := newPod("kept", container("main", "sleep"))
	once := newPod("once", container("main", "sleep"))
	kept.Spec.RestartPolicy = corev1.RestartPolicyAlways
	for _, pod := range []*corev1.Pod{kept, once} {
		n.api.create(pod)
		n.waitReady(pod.Name)
	}
	address := n.api.get("kept").Status.PodIP
	n.cutPower()
	n.start()
	restarted := n.waitPod("kept", "up again", func(p *corev1.Pod) bool {
		return condition(p, corev1.PodReady) == corev1.ConditionTrue && p.Status.ContainerStatuses[0].RestartCount == 1
	})
	if restarted.Status.PodIP != address {
		t.Errorf("the pod's address has changed from %s to %s", address, restarted.Status.PodIP)
	}
	if s := n.waitPhase("once", corev1.PodFailed).Status.ContainerStatuses[0].State.Terminated; s == nil || s.ExitCode != 137 {
		t.Errorf("the pod that is not restarted: %+v", s)
	}
	n.links.mu.Lock()
	defer n.links.mu.Unlock()
	if address, ok := n.links.addrs[string(once.UID)]; ok {
		t.Errorf("the pod that is not restarted still holds the address %s", address)
	}
}

// The servers have marked the pod as not ready, and delete its stand-in as soon as the node says otherwise.
func TestAPodIsNotReportedReadyFromItsRecordAlone(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	pod := newPod("web", container("main", "sleep"))
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	n.api.create(pod)
	n.waitReady("web")
	n.cutPower()
	unready := n.api.get("web").DeepCopy()
	podutil.Condition(unready, corev1.PodReady).Status = corev1.ConditionFalse
	if err := n.api.UpdateStatus(t.Context(), unready); err != nil {
		t.Fatal(err)
	}
	n.api.history = nil
	n.start()
	n.waitPod("web", "restarted", func(p *corev1.Pod) bool { return p.Status.ContainerStatuses[0].RestartCount == 1 })
	n.api.mu.Lock()
	defer n.api.mu.Unlock()
	for _, written := range n.api.history {
		if podutil.Ready(written) && written.Status.ContainerStatuses[0].RestartCount == 0 {
			t.Errorf("the pod was reported as ready before its container had been restarted")
		}
	}
}

// cutPower stops the agent, and kills all shims and containers.
func (n *node) cutPower() {
	n.Helper()
	n.stop()
	group, err := cgroup.Open(n.cfg.CgroupRoot)
	if err != nil {
		n.Fatal(err)
	}
	if err := group.Kill(n.Context()); err != nil {
		n.Fatal(err)
	}
}

// Files of another boot may be torn, where the run folder is on a disk.
func TestARunFolderOfAnotherBoot(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.stop()
	torn := filepath.Join(n.cfg.RunDir, "pods", "uid-torn")
	if err := os.MkdirAll(torn, 0o700); err != nil {
		t.Fatal(err)
	}
	for file, text := range map[string]string{filepath.Join(torn, "pod.json"): "", filepath.Join(n.cfg.RunDir, "boot"): "another"} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	n.start()
	n.api.create(newPod("after", container("main", "exit", "0")))
	n.waitPhase("after", corev1.PodSucceeded)
	if _, err := os.Stat(torn); !os.IsNotExist(err) {
		t.Errorf("it is still there: %v", err)
	}
}

func TestARuntimeThatTheNodeDoesNotHave(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	for _, class := range []string{"kata", "runc"} {
		pod := newPod("class-"+class, container("main", "exit", "0"))
		pod.Spec.RuntimeClassName = &class
		n.api.create(pod)
	}
	n.waitPhase("class-runc", corev1.PodSucceeded)
	n.await("the other pod to be told why", func() bool {
		return slices.ContainsFunc(n.api.eventList(), func(e string) bool {
			return strings.HasPrefix(e, "class-kata Warning FailedCreatePodSandBox: ") && strings.Contains(e, `no runtime for "kata" is configured`)
		})
	})
}
