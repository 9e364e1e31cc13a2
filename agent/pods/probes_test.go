package pods_test

import (
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/internal/podrules/podutil"
)

// inside is a handler that runs a command in the container.
func inside(args ...string) *corev1.ExecAction {
	return &corev1.ExecAction{Command: append([]string{"/inside"}, args...)}
}

func execProbe(args ...string) *corev1.Probe {
	return &corev1.Probe{ProbeHandler: corev1.ProbeHandler{Exec: inside(args...)}, PeriodSeconds: 1, TimeoutSeconds: 10, FailureThreshold: 1}
}

// mountTempDir mounts a folder of the test at /v in every container, and returns it.
func mountTempDir(t *testing.T, pod *corev1.Pod) string {
	dir := t.TempDir()
	pod.Spec.Volumes = []corev1.Volume{{Name: "v", VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: dir}}}}
	for _, list := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range list {
			list[i].VolumeMounts = []corev1.VolumeMount{{Name: "v", MountPath: "/v"}}
		}
	}
	return dir
}

// touch makes a file.
func touch(t *testing.T, path string) {
	t.Helper()
	if err := os.WriteFile(path, nil, 0o644); err != nil {
		t.Fatal(err)
	}
}

// remove removes a file.
func remove(t *testing.T, path string) {
	t.Helper()
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
}

func TestProbesDecideWhatAContainerIs(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	main := container("main", "sleep")
	main.StartupProbe = execProbe("exists", "/v/started")
	main.StartupProbe.FailureThreshold = 1000
	main.ReadinessProbe = execProbe("exists", "/v/ready")
	main.LivenessProbe = execProbe("exists", "/v/alive")
	pod := newPod("probed", main)
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	dir := mountTempDir(t, pod)
	touch(t, filepath.Join(dir, "alive"))
	n.api.create(pod)
	n.waitPod("probed", "running and not started", func(p *corev1.Pod) bool {
		s := p.Status.ContainerStatuses
		return len(s) == 1 && s[0].State.Running != nil && !*s[0].Started && !s[0].Ready
	})
	n.await("the event", func() bool { return n.api.hasEvent("Unhealthy") })
	touch(t, filepath.Join(dir, "started"))
	n.waitPod("probed", "started and not ready", func(p *corev1.Pod) bool {
		return *p.Status.ContainerStatuses[0].Started && condition(p, corev1.PodReady) == corev1.ConditionFalse
	})
	touch(t, filepath.Join(dir, "ready"))
	n.waitReady("probed")

	// An agent that starts again changes nothing.
	n.stop()
	n.start()
	n.waitReady("probed")
	remove(t, filepath.Join(dir, "ready"))
	n.waitPod("probed", "not ready", func(p *corev1.Pod) bool { return condition(p, corev1.PodReady) == corev1.ConditionFalse })
	n.waitHandler("probed")
	remove(t, filepath.Join(dir, "alive"))
	got := n.waitPod("probed", "restarted", func(p *corev1.Pod) bool { return p.Status.ContainerStatuses[0].RestartCount == 1 })
	if last := got.Status.ContainerStatuses[0].LastTerminationState.Terminated; last == nil || last.ExitCode != 0 || last.Reason != "Completed" {
		t.Errorf("last state %+v", last)
	}
	if !n.api.hasEvent("Killing") {
		t.Error("no event Killing")
	}
}

func TestALivenessProbeHasAGraceOfItsOwn(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	main := container("main", "stubborn")
	main.LivenessProbe = execProbe("exists", "/v/alive")
	zero := int64(0)
	main.LivenessProbe.TerminationGracePeriodSeconds = &zero
	pod := newPod("sick", main) // is not restarted
	hour := int64(3600)
	pod.Spec.TerminationGracePeriodSeconds = &hour
	alive := filepath.Join(mountTempDir(t, pod), "alive")
	touch(t, alive)
	n.api.create(pod)
	n.waitHandler("sick")
	remove(t, alive)
	got := n.waitPhase("sick", corev1.PodFailed)
	if s := got.Status.ContainerStatuses[0]; s.State.Terminated == nil || s.State.Terminated.ExitCode != 137 || s.RestartCount != 0 {
		t.Errorf("status %+v", s)
	}
}

func TestAProbeThatHangsIsEnded(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	main := container("main", "sleep")
	main.ReadinessProbe = execProbe("stubborn")
	main.ReadinessProbe.TimeoutSeconds = 1
	pod := newPod("hanging", main)
	n.api.create(pod)
	n.await("the event", func() bool { return n.api.hasEvent("Unhealthy") })
	if events := strings.Join(n.api.eventList(), "\n"); !strings.Contains(events, `Readiness probe failed: command timed out: "/inside stubborn" timed out after 1s`) {
		t.Error(events)
	}
}

func TestAProbeOverHTTP(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	var probed atomic.Bool
	web := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { probed.Store(true) }))
	t.Cleanup(web.Close)
	port := web.Listener.Addr().(*net.TCPAddr).Port
	main := container("main", "sleep")
	main.Ports = []corev1.ContainerPort{{Name: "web", ContainerPort: int32(port)}}
	main.ReadinessProbe = &corev1.Probe{PeriodSeconds: 1, TimeoutSeconds: 10, ProbeHandler: corev1.ProbeHandler{
		HTTPGet: &corev1.HTTPGetAction{Host: "127.0.0.1", Path: "/", Port: intstr.FromString("web")}}}
	pod := newPod("web", main)
	pod.Spec.HostNetwork = true
	n.api.create(pod)
	n.waitReady("web")
	if !probed.Load() {
		t.Error("the pod is ready without a probe")
	}
}

func TestHooksComeBeforeOthersAndTheEnd(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	first := container("first", "journal", "/v/journal", "first")
	second := container("second", "journal", "/v/journal", "second")
	first.Lifecycle = &corev1.Lifecycle{PostStart: &corev1.LifecycleHandler{Exec: inside("append", "/v/journal", "hook")},
		PreStop: &corev1.LifecycleHandler{Exec: inside("append", "/v/journal", "farewell")}}
	pod := newPod("hooked", first, second)
	dir := mountTempDir(t, pod)
	n.api.create(pod)
	n.waitReady("hooked")
	n.await("the journal", func() bool { return len(journal(t, dir)) == 3 })
	n.api.delete("hooked", 30)
	n.waitGone("hooked")
	got := journal(t, dir)
	if place(got, "hook") > place(got, "second begins") || place(got, "farewell") > place(got, "first ends") || len(got) != 6 {
		t.Errorf("journal %q", got)
	}
}

// journal is what the containers wrote down so far, line by line.
func journal(t *testing.T, dir string) []string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(dir, "journal"))
	if err != nil && !os.IsNotExist(err) {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSuffix(string(data), "\n"), "\n")
}

func place(lines []string, want string) int {
	for i, line := range lines {
		if line == want {
			return i
		}
	}
	return -1
}

func TestAFailedHookEndsItsContainer(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	main := container("main", "sleep")
	main.Lifecycle = &corev1.Lifecycle{
		PostStart: &corev1.LifecycleHandler{Exec: inside("exit", "3")},
		PreStop:   &corev1.LifecycleHandler{Sleep: &corev1.SleepAction{Seconds: 1}}, // it runs for a while after the failure
	}
	n.api.create(newPod("unhooked", main))
	got := n.waitPod("unhooked", "over", func(p *corev1.Pod) bool {
		return p.Status.Phase == corev1.PodFailed || p.Status.Phase == corev1.PodSucceeded
	})
	if !n.api.hasEvent("FailedPostStartHook") || got.Status.ContainerStatuses[0].State.Terminated == nil {
		t.Errorf("status %+v", got.Status)
	}
	n.api.mu.Lock()
	defer n.api.mu.Unlock()
	if slices.ContainsFunc(n.api.history, podutil.Ready) {
		t.Error("the pod was ready after its hook had failed")
	}
}

func TestAFailedStartShowsItsCause(t *testing.T) {
	t.Parallel()
	n := newNode(t, func(c *pods.Config) {
		c.Timing.Restart = time.Hour
		c.Timing.RestartMax = time.Hour
	})
	hooked := container("main", "sleep")
	hooked.Lifecycle = &corev1.Lifecycle{PostStart: &corev1.LifecycleHandler{Exec: inside("exit", "3")}}
	for reason, pod := range map[string]*corev1.Pod{
		"PostStartHookError": newPod("hook", hooked),
		"RunContainerError":  newPod("command", corev1.Container{Name: "main", Image: testImage, Command: []string{"/no/such/command"}}),
	} {
		pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
		n.api.create(pod)
		n.waitPod(pod.Name, reason, func(p *corev1.Pod) bool {
			s := p.Status.ContainerStatuses
			return len(s) == 1 && s[0].State.Waiting != nil && s[0].State.Waiting.Reason == reason
		})
	}
}

func TestAPreStopHookIsBoundedByTheGrace(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	main := container("main", "sleep")
	main.Lifecycle = &corev1.Lifecycle{PreStop: &corev1.LifecycleHandler{Sleep: &corev1.SleepAction{Seconds: 3600}}}
	n.api.create(newPod("slow", main))
	n.waitReady("slow")
	n.waitHandler("slow")
	n.api.delete("slow", 1)
	n.waitGone("slow")
	n.api.mu.Lock()
	defer n.api.mu.Unlock()
	if s := n.api.history[len(n.api.history)-1].Status.ContainerStatuses[0].State.Terminated; s == nil || s.ExitCode != 0 {
		t.Errorf("it was not asked to end: %+v", s)
	}
}

func TestSidecarsStartAndEndInOrder(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	always := corev1.ContainerRestartPolicyAlways
	pod := newPod("ordered", container("main", "journal", "/v/journal", "main"))
	for _, name := range []string{"one", "two"} {
		c := container(name, "journal", "/v/journal", name)
		c.RestartPolicy = &always
		pod.Spec.InitContainers = append(pod.Spec.InitContainers, c)
	}
	pod.Spec.InitContainers[0].StartupProbe = execProbe("exists", "/v/go")
	pod.Spec.InitContainers[0].StartupProbe.FailureThreshold = 1000
	dir := mountTempDir(t, pod)
	n.api.create(pod)
	n.waitPod("ordered", "waiting for its first sidecar", func(p *corev1.Pod) bool {
		s := p.Status.InitContainerStatuses
		return len(s) == 2 && s[0].State.Running != nil && s[1].State.Waiting != nil && s[1].State.Waiting.Reason == "PodInitializing" &&
			condition(p, corev1.PodInitialized) == corev1.ConditionFalse
	})
	touch(t, filepath.Join(dir, "go"))
	n.waitReady("ordered")
	n.await("the journal", func() bool { return len(journal(t, dir)) == 3 })
	n.api.delete("ordered", 30)
	n.waitGone("ordered")
	want := "one begins, two begins, main begins, main ends, two ends, one ends"
	if got := strings.Join(journal(t, dir), ", "); got != want {
		t.Errorf("journal %q", got)
	}
}

// A sidecar is asked to end and has a moment for it, also when the others have used up the time of the pod.
func TestASidecarIsAskedToEndThoughTimeIsUp(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	always := corev1.ContainerRestartPolicyAlways
	pod := newPod("slow", container("main", "stubborn"))
	pod.Spec.InitContainers = []corev1.Container{container("helper", "journal", "/v/journal", "helper")}
	pod.Spec.InitContainers[0].RestartPolicy = &always
	dir := mountTempDir(t, pod)
	n.api.create(pod)
	n.waitReady("slow")
	n.await("the handlers of SIGTERM", func() bool { return n.log("slow", "main") == "ready\n" && len(journal(t, dir)) == 1 })
	n.api.delete("slow", 1)
	n.waitGone("slow")
	if got := strings.Join(journal(t, dir), ", "); got != "helper begins, helper ends" {
		t.Errorf("journal %q", got)
	}
}

func TestAPodHasItsDeadline(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	pod := newPod("late", container("main", "sleep"))
	second := int64(1)
	pod.Spec.ActiveDeadlineSeconds = &second
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	began := time.Now()
	n.api.create(pod)
	got := n.waitPhase("late", corev1.PodFailed)
	if got.Status.Reason != "DeadlineExceeded" || time.Since(began) < time.Second {
		t.Errorf("status %+v after %s", got.Status, time.Since(began))
	}
}

func TestLastWordsComeFromTheLogIfAskedFor(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	main := container("main", "exit", "3")
	main.TerminationMessagePolicy = corev1.TerminationMessageFallbackToLogsOnError
	n.api.create(newPod("talkative", main))
	if s := n.waitPhase("talkative", corev1.PodFailed).Status.ContainerStatuses[0].State.Terminated; s.Message != "exiting with 3" {
		t.Errorf("%+v", s)
	}
}

func TestLastWordsHaveAnEnd(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	main := container("main", "cat", "/v/many", "/nothing")
	main.TerminationMessagePolicy = corev1.TerminationMessageFallbackToLogsOnError
	pod := newPod("chatty", main)
	dir := mountTempDir(t, pod)
	if err := os.WriteFile(filepath.Join(dir, "many"), []byte(strings.Repeat("a line\n", 3000)), 0o644); err != nil {
		t.Fatal(err)
	}
	n.api.create(pod)
	got := n.waitPhase("chatty", corev1.PodFailed).Status.ContainerStatuses[0].State.Terminated.Message
	if strings.Count(got, "\n") != 79 || !strings.HasSuffix(got, "\nopen /nothing: no such file or directory") || !strings.HasPrefix(got, "a line\n") {
		t.Errorf("%d lines: %q", strings.Count(got, "\n")+1, got)
	}
}

func TestAnEndByAProbeGoesOnAfterARestartOfTheAgent(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	main := container("main", "stubborn")
	main.LivenessProbe = execProbe("exists", "/v/alive")
	pod := newPod("doomed", main)
	second := int64(1)
	hour := int64(3600)
	main.LivenessProbe.TerminationGracePeriodSeconds = &second
	pod.Spec.RestartPolicy = corev1.RestartPolicyOnFailure
	pod.Spec.TerminationGracePeriodSeconds = &hour
	alive := filepath.Join(mountTempDir(t, pod), "alive")
	touch(t, alive)
	n.api.create(pod)
	n.waitHandler("doomed")
	remove(t, alive)
	n.await("the end to begin", func() bool { return n.api.hasEvent("Killing") })
	touch(t, alive)
	n.stop()
	n.start()
	n.waitPod("doomed", "restarted", func(p *corev1.Pod) bool {
		s := p.Status.ContainerStatuses[0]
		return s.RestartCount == 1 && s.Ready && s.LastTerminationState.Terminated.ExitCode == 137
	})
}

func TestRestartRules(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	never := corev1.ContainerRestartPolicyNever
	main := container("main", "once", "/v/mark")
	main.RestartPolicy = &never
	main.RestartPolicyRules = []corev1.ContainerRestartRule{{Action: corev1.ContainerRestartRuleActionRestart,
		ExitCodes: &corev1.ContainerRestartRuleOnExitCodes{Operator: corev1.ContainerRestartRuleOnExitCodesOpIn, Values: []int32{1}}}}
	pod := newPod("ruled", main)
	mountTempDir(t, pod)
	n.api.create(pod)
	if s := n.waitPhase("ruled", corev1.PodSucceeded).Status.ContainerStatuses[0]; s.RestartCount != 1 {
		t.Errorf("status %+v", s)
	}
}

func TestARuleRestartsAllContainers(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	never := corev1.ContainerRestartPolicyNever
	main := container("main", "once", "/v/mark")
	main.RestartPolicy = &never
	main.RestartPolicyRules = []corev1.ContainerRestartRule{{Action: corev1.ContainerRestartRuleActionRestartAllContainers,
		ExitCodes: &corev1.ContainerRestartRuleOnExitCodes{Operator: corev1.ContainerRestartRuleOnExitCodesOpIn, Values: []int32{1}}}}
	pod := newPod("anew", main, container("other", "sleep"))
	pod.Spec.InitContainers = []corev1.Container{container("init", "append", "/v/journal", "init")}
	pod.Spec.EphemeralContainers = []corev1.EphemeralContainer{{EphemeralContainerCommon: corev1.EphemeralContainerCommon(container("debug", "sleep"))}}
	dir := mountTempDir(t, pod)
	n.api.create(pod)
	got := n.waitPod("anew", "begun anew", func(p *corev1.Pod) bool {
		s := p.Status.ContainerStatuses
		return len(s) == 2 && s[0].State.Terminated != nil && s[0].RestartCount == 1 && s[1].State.Running != nil && s[1].RestartCount == 1
	})
	if lines := journal(t, dir); len(lines) != 2 || got.Status.InitContainerStatuses[0].RestartCount != 1 {
		t.Errorf("journal %q, status %+v", lines, got.Status)
	}
	if s := got.Status.EphemeralContainerStatuses[0]; s.State.Running == nil { // it could not be begun anew
		t.Errorf("who looks at the pod was ended: %+v", s)
	}
	if got.Status.ContainerStatuses[1].LastTerminationState.Terminated == nil {
		t.Error("the other's end is not told")
	}
}

// Last words that are cut within a letter, or are no text at all, are told in a form that the API keeps as it is.
func TestLastWordsAreText(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	long := strings.Repeat("x", 4095)
	n.api.create(newPod("wordy", container("main", "write", "/dev/termination-log", long+"\u00e9")))
	got := n.waitPhase("wordy", corev1.PodSucceeded)
	if s := got.Status.ContainerStatuses[0].State.Terminated; s == nil || s.Message != long {
		t.Errorf("status %+v", got.Status)
	}
	n.api.delete("wordy", 30)
	n.waitGone("wordy")
}
