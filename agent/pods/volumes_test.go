package pods_test

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/testkit"
)

// A pod reads the token of its account, and what is said of itself, also once that has changed.
func TestAPodReadsItsTokenAndItself(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	first := container("first", "cat", "/var/run/token", "/var/run/about/note", "/var/run/about/cpu")
	pod := newPod("token", container("main", "sleep"))
	pod.Spec.InitContainers = []corev1.Container{first}
	pod.Annotations = map[string]string{"note": "before"}
	lifetime := int64(600)
	pod.Spec.Volumes = []corev1.Volume{{Name: "api", VolumeSource: corev1.VolumeSource{Projected: &corev1.ProjectedVolumeSource{
		Sources: []corev1.VolumeProjection{
			{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{Path: "token", Audience: "vault", ExpirationSeconds: &lifetime}},
			{DownwardAPI: &corev1.DownwardAPIProjection{Items: []corev1.DownwardAPIVolumeFile{
				{Path: "about/note", FieldRef: &corev1.ObjectFieldSelector{FieldPath: "metadata.annotations['note']"}},
				{Path: "about/cpu", ResourceFieldRef: &corev1.ResourceFieldSelector{ContainerName: "main", Resource: "requests.cpu"}}}}},
		}}}}}
	mount := []corev1.VolumeMount{{Name: "api", MountPath: "/var/run"}}
	pod.Spec.InitContainers[0].VolumeMounts = mount
	pod.Spec.Containers[0].VolumeMounts = mount
	n.api.create(pod)
	n.waitReady("token")
	if text := n.log("token", "first"); !strings.HasPrefix(text, "token/vault/") || !strings.HasSuffix(text, "before0\n") {
		t.Errorf("the container read %q", text)
	}
	n.api.change("token", func(p *corev1.Pod) { p.Annotations["note"] = "after" })
	note := filepath.Join(n.cfg.DataDir, "pods", string(pod.UID), "volumes", "v", "api", "about", "note")
	n.await("the changed annotation", func() bool {
		content, err := os.ReadFile(note)
		return err == nil && string(content) == "after"
	})
}

// Nothing happens to the pod, so only the timer of its volumes can bring the new token.
func TestTheTokenOfAnIdlePodIsRenewed(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	pod := newPod("idle", container("main", "sleep"))
	lifetime := int64(14) // which is renewed after 1 to 11 s
	pod.Spec.Volumes = []corev1.Volume{{Name: "api", VolumeSource: corev1.VolumeSource{Projected: &corev1.ProjectedVolumeSource{
		Sources: []corev1.VolumeProjection{{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{Path: "token", ExpirationSeconds: &lifetime}}},
	}}}}
	n.api.create(pod)
	n.waitReady("idle")
	file := filepath.Join(n.cfg.DataDir, "pods", string(pod.UID), "volumes", "v", "api", "token")
	first, err := os.ReadFile(file)
	testkit.Must(t, err)
	n.await("a new token", func() bool {
		token, err := os.ReadFile(file)
		return err == nil && !bytes.Equal(token, first)
	})
}

// A container sees a part of its claim's volume, named by a variable; one whose part leads outside is not started.
func TestAPodReadsAPartOfItsClaim(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	data := t.TempDir()
	if err := os.MkdirAll(filepath.Join(data, "parts", "claim"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(data, "parts", "claim", "note"), []byte("otter"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("/etc", filepath.Join(data, "out")); err != nil {
		t.Fatal(err)
	}
	n.api.give("data", &corev1.PersistentVolume{Spec: corev1.PersistentVolumeSpec{PersistentVolumeSource: corev1.PersistentVolumeSource{
		Local: &corev1.LocalVolumeSource{Path: data}}}})
	first := container("first", "cat", "/part/note")
	main := container("main", "sleep")
	first.Env = []corev1.EnvVar{{Name: "POD", ValueFrom: &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: "metadata.name"}}}}
	first.VolumeMounts = []corev1.VolumeMount{{Name: "data", MountPath: "/part", SubPathExpr: "parts/$(POD)", ReadOnly: true}}
	main.VolumeMounts = []corev1.VolumeMount{{Name: "data", MountPath: "/stolen", SubPath: "out"}}
	pod := newPod("claim", main)
	pod.Spec.InitContainers = []corev1.Container{first}
	pod.Spec.Volumes = []corev1.Volume{{Name: "data", VolumeSource: corev1.VolumeSource{
		PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}}}
	n.api.create(pod)
	n.waitPod("claim", "refused", func(p *corev1.Pod) bool {
		s := p.Status.ContainerStatuses
		return len(s) == 1 && s[0].State.Waiting != nil && strings.Contains(s[0].State.Waiting.Message, "leads outside the volume")
	})
	if text := n.log("claim", "first"); text != "otter\n" && text != "otter" {
		t.Errorf("the container read %q", text)
	}
}

// An init container leaves a file from which the next container gets a variable.
func TestAVariableComesFromAFileOfTheVolume(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	first := container("first", "write", "/data/env", "COLOUR='deep blue'")
	main := container("main", "env", "COLOUR")
	first.VolumeMounts = []corev1.VolumeMount{{Name: "data", MountPath: "/data"}}
	main.Env = []corev1.EnvVar{{Name: "COLOUR", ValueFrom: &corev1.EnvVarSource{
		FileKeyRef: &corev1.FileKeySelector{VolumeName: "data", Path: "env", Key: "COLOUR"}}}}
	pod := newPod("colour", main)
	pod.Spec.RestartPolicy = corev1.RestartPolicyNever
	pod.Spec.InitContainers = []corev1.Container{first}
	pod.Spec.Volumes = []corev1.Volume{{Name: "data", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}}}
	n.api.create(pod)
	n.waitPhase("colour", corev1.PodSucceeded)
	if text := n.log("colour", "main"); text != "COLOUR=deep blue\n" {
		t.Errorf("the container has %q", text)
	}
}

func TestVolumesAreMadeWhileThePodWaitsForItsLink(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.links.stalled.Store(true)
	pod := newPod("early", container("main", "sleep"))
	pod.Spec.Volumes = []corev1.Volume{{Name: "api", VolumeSource: corev1.VolumeSource{Projected: &corev1.ProjectedVolumeSource{
		Sources: []corev1.VolumeProjection{{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{Path: "token"}}}}}}}
	n.api.create(pod)
	n.await("the token", func() bool {
		_, err := os.Stat(filepath.Join(n.cfg.DataDir, "pods", string(pod.UID), "volumes", "v", "api", "token"))
		return err == nil
	})
}
