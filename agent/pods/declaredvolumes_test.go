package pods_test

import (
	"fmt"
	"strings"
	"testing"

	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/testkit/ociarchive"
)

func TestVolumesThatAnImageDeclares(t *testing.T) {
	t.Parallel()
	const name = "holt.local/declaring:1"
	n := newNode(t)
	importImage(t, n.store, ociarchive.Spec{
		Name: name,
		Layers: []ociarchive.Layer{{
			"/inside":    {Source: insideProgram(t), Mode: 0o755},
			"/data/seed": {Data: []byte("from the image\n"), Mode: 0o600},
		}},
		Config: ociv1.ImageConfig{Entrypoint: []string{"/inside"}, Volumes: map[string]struct{}{
			"/data/": {}, "missing": {}, "/v/below": {}, "/etc": {}, "/inside": {}, "/": {}, "/proc": {},
		}},
	})
	for _, hostUsers := range []bool{true, false} {
		readOnly := true
		all := []corev1.Container{
			container("change", "write", "/data/seed", "changed"), container("new", "write", "/missing/file", "text"),
			container("root", "mkdir", "/elsewhere"), container("folder", "mkdir", "/v/below"),
			container("keep", "write", "/v/below/file", "from the pod\n"),
			container("main", "cat", "/data/seed", "/v/below/file", "/etc/hostname"),
		}
		for i := range all {
			all[i].Image = name
			all[i].SecurityContext = &corev1.SecurityContext{ReadOnlyRootFilesystem: &readOnly}
			all[i].VolumeMounts = []corev1.VolumeMount{{Name: "v", MountPath: "/v"}}
		}
		pod := newPod(fmt.Sprint("host-users-", hostUsers), all[len(all)-1])
		pod.Spec.InitContainers = all[:len(all)-1]
		pod.Spec.HostUsers = &hostUsers
		pod.Spec.Volumes = []corev1.Volume{{Name: "v", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}}}
		n.api.create(pod)
		n.waitPod(pod.Name, "over", func(p *corev1.Pod) bool {
			return p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed
		})
		if got := n.log(pod.Name, "main"); got != "from the image\nfrom the pod\n"+pod.Name+"\n" {
			t.Errorf("%s read %q", pod.Name, got)
		}
		if got := n.log(pod.Name, "root"); !strings.Contains(got, "read-only") {
			t.Errorf("%s wrote to its root: %q", pod.Name, got)
		}
	}
}

func TestAStandInForAnImageVolumeHidesNoMountBehindASymlink(t *testing.T) {
	t.Parallel()
	const name = "holt.local/linked:1"
	n := newNode(t)
	importImage(t, n.store, ociarchive.Spec{
		Name:   name,
		Layers: []ociarchive.Layer{{"/inside": {Source: insideProgram(t), Mode: 0o755}, "/data/": {}, "/app/data": {Link: "/data"}}},
		Config: ociv1.ImageConfig{Entrypoint: []string{"/inside"}, Volumes: map[string]struct{}{"/data": {}}},
	})
	writer := container("writer", "write", "/v/file", "precious\n")
	writer.VolumeMounts = []corev1.VolumeMount{{Name: "mine", MountPath: "/v"}}
	main := container("main", "cat", "/app/data/file")
	main.Image = name
	main.VolumeMounts = []corev1.VolumeMount{{Name: "mine", MountPath: "/app/data"}, {Name: "stand-in", MountPath: "/data"}}
	pod := newPod("linked", main)
	pod.Annotations = map[string]string{composepod.ImageVolumesAnnotation: "stand-in"}
	pod.Spec.InitContainers = []corev1.Container{writer}
	empty := corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}
	pod.Spec.Volumes = []corev1.Volume{{Name: "mine", VolumeSource: empty}, {Name: "stand-in", VolumeSource: empty}}
	n.api.create(pod)
	n.waitPod(pod.Name, "over", func(p *corev1.Pod) bool {
		return p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed
	})
	if got := n.log(pod.Name, "main"); got != "precious\n" {
		t.Errorf("the container read %q", got)
	}
}
