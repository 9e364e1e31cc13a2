package pods_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/agent/shim/protocol"
)

func TestAContainerIsAddedToAPodThatRuns(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	pod := newPod("debugged", container("main", "sleep"))
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	n.api.create(pod)
	n.waitReady("debugged")
	n.api.change("debugged", func(p *corev1.Pod) {
		e := corev1.EphemeralContainer{TargetContainerName: "main"}
		e.Name = "debug"
		e.Image = testImage
		e.Args = []string{"cat", "/proc/1/cmdline"}
		p.Spec.EphemeralContainers = append(p.Spec.EphemeralContainers, e)
	})
	got := n.waitPod("debugged", "debugged", func(p *corev1.Pod) bool {
		s := p.Status.EphemeralContainerStatuses
		return len(s) == 1 && s[0].State.Terminated != nil
	})
	if s := got.Status.EphemeralContainerStatuses[0]; s.State.Terminated.ExitCode != 0 || s.RestartCount != 0 || condition(got, corev1.PodReady) != corev1.ConditionTrue {
		t.Errorf("status %+v", got.Status)
	}
	if text := n.log("debugged", "debug"); !strings.Contains(text, "/inside\x00sleep") {
		t.Errorf("it saw %q", text)
	}
}

// An ephemeral container waits until its target runs.
func TestAnAddedContainerWaitsForItsTarget(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	main := container("main", "sleep")
	main.EnvFrom = []corev1.EnvFromSource{{ConfigMapRef: &corev1.ConfigMapEnvSource{LocalObjectReference: corev1.LocalObjectReference{Name: "late"}}}}
	pod := newPod("awaited", main)
	e := corev1.EphemeralContainer{TargetContainerName: "main"}
	e.Name = "debug"
	e.Image = testImage
	e.Args = []string{"cat", "/proc/1/cmdline"}
	pod.Spec.EphemeralContainers = []corev1.EphemeralContainer{e}
	n.api.create(pod)
	n.waitPod("awaited", "told that the target does not run", func(p *corev1.Pod) bool {
		s := p.Status.EphemeralContainerStatuses
		return len(s) == 1 && s[0].State.Waiting != nil && strings.Contains(s[0].State.Waiting.Message, "unable to find target container main")
	})
	n.api.mu.Lock()
	n.api.maps["late"] = &corev1.ConfigMap{}
	n.api.mu.Unlock()
	n.waitPod("awaited", "looked into", func(p *corev1.Pod) bool { return p.Status.EphemeralContainerStatuses[0].State.Terminated != nil })
	if text := n.log("awaited", "debug"); !strings.Contains(text, "/inside\x00sleep") {
		t.Errorf("it saw %q", text)
	}
}

func TestContainersOfAPodShareTheirProcesses(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	yes := true
	pod := newPod("shared", container("one", "sleep"), container("two", "sleep"), container("look", "cat", "/proc/1/cmdline"))
	pod.Spec.ShareProcessNamespace = &yes
	n.api.create(pod)
	n.waitPod("shared", "looked at", func(p *corev1.Pod) bool {
		s := p.Status.ContainerStatuses
		return len(s) == 3 && s[0].State.Running != nil && s[2].State.Terminated != nil
	})
	if text := n.log("shared", "look"); !strings.Contains(text, "holt-pause") {
		t.Errorf("it saw %q", text)
	}
}

func TestExec(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.api.create(newPod("exec", container("main", "sleep"), container("done", "exit", "0")))
	n.waitPod("exec", "half done", func(p *corev1.Pod) bool {
		s := p.Status.ContainerStatuses
		return len(s) == 2 && s[0].State.Running != nil && s[1].State.Terminated != nil
	})
	command := protocol.Exec{Args: []string{"/inside", "say", "hello"}}
	main, err := n.Container(t.Context(), "default", "exec", "main")
	if err != nil {
		t.Fatal(err)
	}
	e, err := main.Exec(t.Context(), command)
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	var out bytes.Buffer
	if result, err := e.Output(&out, &out); err != nil || result.ExitCode != 0 || out.String() != "hello\n" {
		t.Errorf("%+v, %q, %v", result, out.String(), err)
	}
	for _, c := range []struct {
		pod, container string
		is             func(error) bool
	}{{"exec", "done", apierrors.IsInternalError}, {"exec", "other", apierrors.IsInternalError}, {"other", "main", apierrors.IsNotFound}} {
		if _, err := n.Container(t.Context(), "default", c.pod, c.container); !c.is(err) {
			t.Errorf("%s %s: %v", c.pod, c.container, err)
		}
	}
}

func TestAnotherImageRestartsItsContainer(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	pod := newPod("updated", container("main", "sleep"))
	n.api.create(pod)
	n.waitReady("updated")
	other := slices.IndexFunc(n.store.List()[0].Names, func(name string) bool { return strings.Contains(name, "@") })
	n.api.change("updated", func(p *corev1.Pod) { p.Spec.Containers[0].Image = n.store.List()[0].Names[other] })
	got := n.waitPod("updated", "restarted", func(p *corev1.Pod) bool {
		return p.Status.ContainerStatuses[0].RestartCount == 1 && condition(p, corev1.PodReady) == corev1.ConditionTrue
	})
	if !n.api.hasEvent("Killing") || got.Status.ContainerStatuses[0].Image == testImage {
		t.Errorf("status %+v", got.Status)
	}
}
