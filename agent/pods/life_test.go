package pods_test

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/agent/shim/client"
	"github.com/holt-project/holt/agent/shim/protocol"
)

// shim is the state of a pod's shim.
func (n *node) shim(pod *corev1.Pod) protocol.State {
	n.Helper()
	s, err := client.Attach(n.Context(), filepath.Join(n.cfg.RunDir, "pods", string(pod.UID)), nil)
	if err != nil {
		n.Fatal(err)
	}
	state, err := s.State(n.Context())
	if err != nil {
		n.Fatal(err)
	}
	return state
}

func TestAContainerThatFailsIsRestartedMoreAndMoreSlowly(t *testing.T) {
	t.Parallel()
	// The pauses grow until one is long enough to be seen, on a busy machine too.
	n := newNode(t, func(c *pods.Config) { c.Timing.RestartMax = time.Minute })
	pod := newPod("crash", container("main", "exit", "4"))
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	n.api.create(pod)
	got := n.waitPod("crash", "restarted", func(p *corev1.Pod) bool {
		s := p.Status.ContainerStatuses
		return len(s) == 1 && s[0].RestartCount >= 3 && s[0].State.Waiting != nil && s[0].State.Waiting.Reason == "CrashLoopBackOff"
	})
	s := got.Status.ContainerStatuses[0]
	if s.LastTerminationState.Terminated == nil || s.LastTerminationState.Terminated.ExitCode != 4 || got.Status.Phase != corev1.PodRunning {
		t.Errorf("status %+v", got.Status)
	}
	if !n.api.hasEvent("BackOff") {
		t.Error("no event BackOff")
	}
	n.await("the previous log", func() bool {
		path, done, err := n.ContainerLog("default", "crash", "main", true)
		if err != nil {
			return false
		}
		<-done
		data, err := os.ReadFile(filepath.Join(n.cfg.Paths.PodLogs(), path))
		return err == nil && strings.Contains(string(data), "exiting with 4")
	})
}

func TestOnFailureEndsWithSuccess(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	pod := newPod("retry", container("main", "once", "/v/mark"))
	pod.Spec.RestartPolicy = corev1.RestartPolicyOnFailure
	pod.Spec.Volumes = []corev1.Volume{{Name: "v", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}}}
	pod.Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "v", MountPath: "/v"}}
	n.api.create(pod)
	if s := n.waitPhase("retry", corev1.PodSucceeded).Status.ContainerStatuses[0]; s.RestartCount != 1 {
		t.Errorf("status %+v", s)
	}
}

func TestRunningPodsAreThoseWithAProcess(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.api.create(newPod("done", container("main", "exists", "/inside")))
	n.api.create(newPod("busy", container("main", "sleep")))
	n.waitPhase("done", corev1.PodSucceeded)
	n.waitReady("busy")
	if got := n.RunningPods(); len(got) != 1 || got[0].Name != "busy" || got[0].Spec.Containers[0].Image != testImage {
		t.Errorf("running: %v", got)
	}
	n.api.remove("busy")
	n.await("no pod to run", func() bool { return len(n.RunningPods()) == 0 })
}

func TestDeletionIsGraceful(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.api.create(newPod("polite", container("main", "sleep")))
	n.waitReady("polite")
	n.waitHandler("polite")
	n.api.delete("polite", 30)
	n.waitGone("polite")
	n.api.mu.Lock()
	defer n.api.mu.Unlock()
	last := n.api.history[len(n.api.history)-1]
	if s := last.Status.ContainerStatuses[0].State.Terminated; s == nil || s.ExitCode != 0 || last.Status.Phase != corev1.PodSucceeded {
		t.Errorf("last status %+v", last.Status)
	}
}

// A static pod whose file comes back while it ends runs again: it is the same pod, by its UID.
func TestAStaticPodThatComesBackRunsAgain(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	pod := asStatic(newPod("back", container("main", "stubborn")))
	n.api.create(pod)
	n.waitReady("back")
	n.waitHandler("back")
	first := n.shim(pod).Containers[0].PID
	n.api.delete("back", 2)
	n.await("the signal", func() bool { return n.log("back", "main") == "ready\nignored\n" })
	n.api.change("back", func(p *corev1.Pod) {
		p.DeletionTimestamp = nil
		p.DeletionGracePeriodSeconds = nil
	})
	n.await("the first process to end", func() bool { return unix.Kill(first, 0) != nil })
	n.await("another", func() bool {
		path, _, err := n.ContainerLog("default", "back", "main", false)
		text, _ := os.ReadFile(filepath.Join(n.cfg.Paths.PodLogs(), path))
		return err == nil && strings.HasSuffix(string(text), " ready\n")
	})
	n.waitReady("back")
}

// The next pod of that name waits for Finish, and a static pod whose mirror was deleted gets no new mirror while it ends.
func TestAStaticPodEndsWithoutAMirror(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.api.create(asStatic(newPod("old", container("main", "stubborn"))))
	n.waitReady("old")
	n.waitHandler("old")
	n.api.mu.Lock()
	n.api.noMirrors = true
	n.api.mu.Unlock()
	n.api.delete("old", 1)
	n.waitGone("old")
}

func TestWhoIgnoresTheSignalIsKilled(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.api.create(newPod("rude", container("main", "stubborn")))
	n.waitReady("rude")
	n.waitHandler("rude")
	n.api.delete("rude", 1)
	n.await("the signal", func() bool { return n.log("rude", "main") == "ready\nignored\n" })
	n.waitGone("rude")
	n.api.mu.Lock()
	defer n.api.mu.Unlock()
	last := n.api.history[len(n.api.history)-1]
	if s := last.Status.ContainerStatuses[0].State.Terminated; s == nil || s.ExitCode != 137 || last.Status.Phase != corev1.PodFailed {
		t.Errorf("last status %+v", last.Status)
	}
}

func TestAPodRemovedByForceLeavesNothing(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	pod := newPod("forced", container("main", "sleep"))
	n.api.create(pod)
	n.waitReady("forced")
	pid := n.shim(pod).Containers[0].PID
	n.api.remove("forced")
	n.await("the process to end", func() bool { return unix.Kill(pid, 0) != nil })
	n.await("the pod to be forgotten", func() bool { return len(n.Running()) == 0 })

	again := newPod("forced", container("main", "sleep"))
	n.api.create(again)
	if got := n.waitReady("forced"); got.UID == pod.UID {
		t.Error("the new pod has the old identity")
	}
}

func TestContainersDoNotNoticeTheAgent(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	all := []*corev1.Pod{newPod("stays", container("main", "sleep")), newPod("deleted", container("main", "sleep")),
		newPod("removed", container("main", "sleep"))}
	for _, p := range all {
		p.Spec.RestartPolicy = corev1.RestartPolicyAlways
		n.api.create(p)
	}
	for _, p := range all {
		n.waitReady(p.Name)
	}
	before := n.shim(all[0])
	status := n.api.get("stays").Status
	n.stop()
	if unix.Kill(before.Containers[0].PID, 0) != nil {
		t.Fatal("the container ended with the agent")
	}
	n.api.delete("deleted", 30)
	n.api.remove("removed")
	n.start()
	n.waitGone("deleted")
	n.await("the removed pod to be forgotten", func() bool { return len(n.Running()) == 1 })
	after := n.shim(all[0])
	if before.ShimPID != after.ShimPID || before.Containers[0] != after.Containers[0] {
		t.Errorf("before %+v, after %+v", before, after)
	}
	now := n.waitReady("stays").Status
	if now.ContainerStatuses[0].State.Running.StartedAt != status.ContainerStatuses[0].State.Running.StartedAt ||
		now.ContainerStatuses[0].RestartCount != 0 || now.PodIP != status.PodIP {
		t.Errorf("before %+v, after %+v", status, now)
	}
}

// What a container has written into the pod's hosts file is still there when another agent has taken over.
func TestTheHostsFileOutlivesTheAgent(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.api.create(newPod("hosts", container("main", "sleep"), container("writer", "append", "/etc/hosts", "192.0.2.9 added")))
	n.waitPod("hosts", "written to", func(p *corev1.Pod) bool {
		s := p.Status.ContainerStatuses
		return len(s) == 2 && s[0].State.Running != nil && s[1].State.Terminated != nil
	})
	n.stop()
	n.start()
	n.api.change("hosts", func(p *corev1.Pod) {
		p.Spec.EphemeralContainers = []corev1.EphemeralContainer{{EphemeralContainerCommon: corev1.EphemeralContainerCommon(container("reader", "cat", "/etc/hosts"))}}
	})
	n.waitPod("hosts", "read", func(p *corev1.Pod) bool {
		s := p.Status.EphemeralContainerStatuses
		return len(s) == 1 && s[0].State.Terminated != nil
	})
	if got := n.log("hosts", "reader"); !strings.Contains(got, "192.0.2.9 added") {
		t.Errorf("hosts: %q", got)
	}
}

func TestAKilledShimIsReplaced(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	pod := newPod("bereft", container("main", "sleep"))
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	pod.Spec.InitContainers = []corev1.Container{container("init", "exit", "0")}
	n.api.create(pod)
	n.waitReady("bereft")
	old := n.shim(pod)
	if err := unix.Kill(old.ShimPID, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	got := n.waitPod("bereft", "running again", func(p *corev1.Pod) bool {
		return p.Status.ContainerStatuses[0].RestartCount == 1 && condition(p, corev1.PodReady) == corev1.ConditionTrue
	})
	last := got.Status.ContainerStatuses[0].LastTerminationState.Terminated
	if last == nil || last.ExitCode != 137 {
		t.Errorf("last state %+v", last)
	}
	if s := got.Status.InitContainerStatuses[0]; s.RestartCount != 1 || s.State.Terminated == nil {
		t.Errorf("init status %+v", s)
	}
	if n.shim(pod).ShimPID == old.ShimPID {
		t.Error("the same shim")
	}
}

func TestWorkGoesOnWithoutTheAPI(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.api.setDown(true)
	pod := newPod("alone", container("main", "sleep"))
	n.api.create(pod)
	n.waitHandler("alone")
	n.api.setDown(false)
	n.waitReady("alone")

	// What others overwrite is put right, and what is theirs stays.
	n.api.change("alone", func(p *corev1.Pod) {
		p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionFalse, Reason: "NodeLost"},
			{Type: "example.com/theirs", Status: corev1.ConditionTrue}}
	})
	got := n.waitReady("alone")
	if condition(got, "example.com/theirs") != corev1.ConditionTrue {
		t.Errorf("conditions %+v", got.Status.Conditions)
	}

	n.api.setDown(true)
	n.api.delete("alone", 30)
	n.await("the sandbox to be gone", func() bool {
		_, err := client.Attach(t.Context(), filepath.Join(n.cfg.RunDir, "pods", string(pod.UID)), nil)
		return err != nil
	})
	n.api.setDown(false)
	n.waitGone("alone")
}

func TestADeletedPodStopsPulling(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	pod := newPod("pulling", container("main", "sleep"))
	registry, err := net.Listen("tcp", "127.0.0.1:0") // answers nobody
	if err != nil {
		t.Fatal(err)
	}
	defer registry.Close()
	pod.Spec.Containers[0].Image = registry.Addr().String() + "/no/such:1"
	n.api.create(pod)
	n.await("the pull", func() bool { return n.api.hasEvent("Pulling") })
	began := time.Now()
	n.api.delete("pulling", 30)
	n.waitGone("pulling")
	t.Log("gone after", time.Since(began))
}

func TestAHungShimDoesNotKeepItsPod(t *testing.T) {
	t.Parallel()
	n := newNode(t, func(c *pods.Config) { c.Timing.KillWait = 10 * time.Millisecond })
	pod := newPod("hung", container("main", "sleep"))
	n.api.create(pod)
	n.waitReady("hung")
	n.stop()
	n.cfg.Timing.Call = 300 * time.Millisecond // from here on there is nothing to make
	state := n.shim(pod)
	if err := unix.Kill(state.ShimPID, unix.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	n.api.delete("hung", 0)
	n.start()
	n.waitGone("hung")
	for _, pid := range []int{state.ShimPID, state.Containers[0].PID} {
		n.await("the processes to end", func() bool { return unix.Kill(pid, 0) != nil })
	}
}

func TestAnEndGoesOnAfterARestartOfTheAgent(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.api.create(newPod("ending", container("main", "stubborn")))
	n.waitHandler("ending")
	n.api.delete("ending", 2)
	n.await("the signal", func() bool { return strings.HasPrefix(n.log("ending", "main"), "ready\nignored\n") })
	n.stop()
	n.start()
	n.waitGone("ending")
	n.api.mu.Lock()
	defer n.api.mu.Unlock()
	last := n.api.history[len(n.api.history)-1]
	if s := last.Status.ContainerStatuses[0].State.Terminated; s == nil || s.ExitCode != 137 {
		t.Errorf("last status %+v", last.Status)
	}
}

func TestSidecarsOutliveTheWork(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	always := corev1.ContainerRestartPolicyAlways
	pod := newPod("helped", container("main", "exit", "0"))
	sidecar := container("helper", "sleep")
	sidecar.RestartPolicy = &always
	pod.Spec.InitContainers = []corev1.Container{sidecar, container("init", "exit", "0")}
	n.api.create(pod)
	got := n.waitPhase("helped", corev1.PodSucceeded)
	if s := got.Status.InitContainerStatuses[0]; s.State.Terminated == nil || s.RestartCount != 0 {
		t.Errorf("sidecar %+v", s)
	}
}

// A sidecar that is to be restarted comes before the others when they begin anew, in a new sandbox or in the same.
func TestASidecarComesFirstAgain(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.api.maps["settings"] = &corev1.ConfigMap{Data: map[string]string{"key": "value"}}
	always := corev1.ContainerRestartPolicyAlways
	sidecar := container("helper", "sleep")
	main := container("main", "sleep")
	sidecar.RestartPolicy = &always
	main.RestartPolicy = &always
	sidecar.EnvFrom = []corev1.EnvFromSource{{ConfigMapRef: &corev1.ConfigMapEnvSource{LocalObjectReference: corev1.LocalObjectReference{Name: "settings"}}}}
	main.RestartPolicyRules = []corev1.ContainerRestartRule{{Action: corev1.ContainerRestartRuleActionRestartAllContainers,
		ExitCodes: &corev1.ContainerRestartRuleOnExitCodes{Operator: corev1.ContainerRestartRuleOnExitCodesOpIn, Values: []int32{0}}}}
	states := map[string]protocol.State{}
	for _, name := range []string{"bereft", "anew"} {
		pod := newPod(name, main)
		pod.Spec.InitContainers = []corev1.Container{sidecar}
		n.api.create(pod)
		n.waitReady(name)
		n.waitHandler(name)
		states[name] = n.shim(pod)
	}
	n.api.mu.Lock()
	delete(n.api.maps, "settings")
	n.api.mu.Unlock()
	pid := func(pod, container string) int {
		all := states[pod].Containers
		return all[slices.IndexFunc(all, func(c protocol.ContainerStatus) bool { return strings.HasPrefix(c.ID, container) })].PID
	}
	waits := func(p *corev1.Pod) bool {
		s := p.Status.InitContainerStatuses[0].State.Waiting
		return s != nil && s.Reason == "CreateContainerConfigError"
	}
	ends := map[string]func() error{
		"bereft": func() error { return unix.Kill(states["bereft"].ShimPID, unix.SIGKILL) },
		"anew":   func() error { return unix.Kill(pid("anew", "main"), unix.SIGTERM) },
	}
	for name, end := range ends {
		if err := unix.Kill(pid(name, "helper"), unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		n.waitPod(name, "unable to restart its sidecar", waits)
		if err := end(); err != nil {
			t.Fatal(err)
		}
		n.waitPod(name, "waiting for its sidecar", func(p *corev1.Pod) bool {
			return waits(p) && condition(p, corev1.PodInitialized) == corev1.ConditionFalse && p.Status.ContainerStatuses[0].State.Running == nil
		})
	}
}

func TestASidecarRestartsAllContainersOfAPodThatNeverRestarts(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	sidecar := container("helper", "sleep")
	sidecar.RestartPolicy = new(corev1.ContainerRestartPolicyAlways)
	sidecar.RestartPolicyRules = []corev1.ContainerRestartRule{{Action: corev1.ContainerRestartRuleActionRestartAllContainers,
		ExitCodes: &corev1.ContainerRestartRuleOnExitCodes{Operator: corev1.ContainerRestartRuleOnExitCodesOpIn, Values: []int32{137}}}}
	pod := newPod("p", container("main", "sleep"))
	pod.Spec.RestartPolicy = corev1.RestartPolicyNever
	pod.Spec.InitContainers = []corev1.Container{container("init", "exit", "0"), sidecar}
	n.api.create(pod)
	n.waitReady("p")

	all := n.shim(pod).Containers
	i := slices.IndexFunc(all, func(c protocol.ContainerStatus) bool { return strings.HasPrefix(c.ID, "helper") })
	if err := unix.Kill(all[i].PID, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	got := n.waitPod("p", "restarted or finished", func(p *corev1.Pod) bool {
		main := p.Status.ContainerStatuses[0]
		finished := p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed
		return finished || (main.RestartCount > 0 && main.Ready)
	})
	for _, c := range slices.Concat(got.Status.InitContainerStatuses, got.Status.ContainerStatuses) {
		if c.RestartCount != 1 || c.LastTerminationState.Terminated == nil {
			t.Errorf("the pod is %s, and container %s has restarted %d times; want once", got.Status.Phase, c.Name, c.RestartCount)
		}
	}
}
