package pods_test

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func imageVolume(name, ref string, policy corev1.PullPolicy) corev1.Volume {
	return corev1.Volume{Name: name, VolumeSource: corev1.VolumeSource{Image: &corev1.ImageVolumeSource{Reference: ref, PullPolicy: policy}}}
}

// The pods' images are unmounted with them, which the clean-up of the node checks.
func TestContainersReadWhatAnImageHolds(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	first := container("first", "cat", "/image/etc/passwd")
	second := container("second", "cat", "/part/passwd")
	main := container("main", "sleep")
	first.VolumeMounts = []corev1.VolumeMount{{Name: "image", MountPath: "/image"}}
	second.VolumeMounts = []corev1.VolumeMount{{Name: "image", MountPath: "/part", SubPath: "etc"}}
	main.VolumeMounts = first.VolumeMounts
	pod := newPod("reader", main)
	pod.Spec.InitContainers = []corev1.Container{first, second}
	pod.Spec.Volumes = []corev1.Volume{
		imageVolume("image", testImage, corev1.PullIfNotPresent),
		imageVolume("unused", "127.0.0.1:1/no/such:1", corev1.PullAlways), // no container waits for it
	}
	n.api.create(pod)
	n.waitReady("reader")
	for _, name := range []string{"first", "second"} {
		if text := n.log("reader", name); !strings.HasPrefix(text, "root:x:0:0") {
			t.Errorf("%s read %q", name, text)
		}
	}
	// Another agent finds the mount again, and the image that it is of is not removed beneath it.
	n.stop()
	n.start()
	n.waitReady("reader")
	if err := n.store.Remove(t.Context(), testImage); err == nil {
		t.Error("an image that a pod uses was removed")
	}

	writer := container("main", "write", "/image/etc/passwd", "mine")
	writer.VolumeMounts = first.VolumeMounts
	pod = newPod("writer", writer)
	pod.Spec.Volumes = []corev1.Volume{imageVolume("image", testImage, "")}
	n.api.create(pod)
	n.waitPhase("writer", corev1.PodFailed)
}

func TestAContainerWaitsForItsImageVolumes(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	for reason, c := range map[string]struct {
		volume corev1.Volume
		sub    string
	}{
		"ImagePullBackOff":     {imageVolume("v", "127.0.0.1:1/no/such:1", ""), ""},
		"ErrImageNeverPull":    {imageVolume("v", "holt.local/other:1", corev1.PullNever), ""},
		"InvalidImageName":     {imageVolume("v", "Not An Image", ""), ""},
		"CreateContainerError": {imageVolume("v", testImage, ""), "no/such/folder"},
	} {
		name := strings.ToLower(reason)
		main := container("main", "sleep")
		main.VolumeMounts = []corev1.VolumeMount{{Name: "v", MountPath: "/v", SubPath: c.sub}}
		pod := newPod(name, main)
		pod.Spec.Volumes = []corev1.Volume{c.volume}
		n.api.create(pod)
		n.waitPod(name, reason, func(p *corev1.Pod) bool {
			s := p.Status.ContainerStatuses
			return len(s) == 1 && s[0].State.Waiting != nil && s[0].State.Waiting.Reason == reason && s[0].State.Waiting.Message != ""
		})
	}
}
