package pods_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/workloads/composepod"
)

const (
	secretWord      = "hunter2 \"$(HOME)\" $$\n"
	secretReference = "$(HOLT_ARG_1)"
)

// composePod returns a pod in which secretReference stands for secretWord.
func (n *node) composePod(name string, main corev1.Container) *corev1.Pod {
	n.setSecret("env", &corev1.Secret{Data: map[string][]byte{"word": []byte(secretWord)}})
	source := &corev1.SecretKeySelector{LocalObjectReference: corev1.LocalObjectReference{Name: "env"}, Key: "word"}
	main.Env = []corev1.EnvVar{{Name: "HOLT_ARG_1", ValueFrom: &corev1.EnvVarSource{SecretKeyRef: source}}}
	pod := newPod(name, main)
	pod.Annotations = map[string]string{composepod.SecretArgumentsAnnotation: "true"}
	return pod
}

func (n *node) awaitFile(path, want string) {
	n.await(fmt.Sprintf("%q in %s", want, path), func() bool {
		got, err := os.ReadFile(path)
		return err == nil && string(got) == want
	})
}

func TestProbesAndHooksOfAComposePodGetSecretArguments(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	main := container("main", "sleep")
	main.ReadinessProbe = execProbe("write", "/v/probe", secretReference)
	main.Lifecycle = &corev1.Lifecycle{
		PostStart: &corev1.LifecycleHandler{Exec: inside("write", "/v/start", secretReference)},
		PreStop:   &corev1.LifecycleHandler{Exec: inside("write", "/v/stop", secretReference)},
	}
	pod := n.composePod("compose", main)
	dir := mountTempDir(t, pod)
	n.api.create(pod)
	other := n.composePod("other", main)
	other.Annotations = nil
	otherDir := mountTempDir(t, other)
	n.api.create(other)
	n.waitReady("compose")
	n.waitReady("other")
	n.awaitFile(filepath.Join(dir, "start"), secretWord)
	n.awaitFile(filepath.Join(dir, "probe"), secretWord)
	n.awaitFile(filepath.Join(otherDir, "start"), secretReference)
	n.awaitFile(filepath.Join(otherDir, "probe"), "")

	// The next agent reads the Secret once, and then does without it.
	n.stop()
	remove(t, filepath.Join(dir, "probe"))
	n.start()
	n.awaitFile(filepath.Join(dir, "probe"), secretWord)
	remove(t, filepath.Join(dir, "probe"))
	n.awaitFile(filepath.Join(dir, "probe"), secretWord)
	n.setSecret("env", nil)
	n.api.delete("compose", 30)
	n.awaitFile(filepath.Join(dir, "stop"), secretWord)
}

func TestErrorsShowNoSecretArguments(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	missing := container("main")
	missing.Command = []string{secretReference}
	n.api.create(n.composePod("missing", missing))
	probed := container("main", "sleep")
	probed.ReadinessProbe = execProbe("stubborn", secretReference)
	probed.ReadinessProbe.TimeoutSeconds = 1
	n.api.create(n.composePod("slow", probed))
	probed.ReadinessProbe = execProbe()
	probed.ReadinessProbe.Exec.Command = []string{secretReference}
	n.api.create(n.composePod("unknown", probed))

	failed := n.waitPhase("missing", corev1.PodFailed).Status.ContainerStatuses[0].State.Terminated.Message
	events := func() string { return strings.Join(n.api.eventList(), "\n") }
	n.await("the events", func() bool {
		return strings.Contains(events(), "timed out") && strings.Contains(events(), "probe errored")
	})
	if !strings.Contains(failed, secretReference) || strings.Contains(failed+events(), "hunter2") {
		t.Errorf("%s\n%s", failed, events())
	}
}
