package resources

import (
	"encoding/json"

	corev1 "k8s.io/api/core/v1"
)

// Message returns the text of an Event about a resize, in the kubelet's format. stage is a word such as "started", and why is
// empty unless the resize is pending or has failed.
func Message(stage string, pod *corev1.Pod, generation int64, why string) string {
	summary := struct {
		InitContainers []namedResources `json:"initContainers,omitempty"`
		Containers     []namedResources `json:"containers,omitempty"`
		Generation     int64            `json:"generation"`
		Error          string           `json:"error,omitempty"`
	}{resourcesOf(pod.Spec.InitContainers), resourcesOf(pod.Spec.Containers), generation, why}
	text, _ := json.Marshal(summary) // these types always have an encoding
	return "Pod resize " + stage + ": " + string(text)
}

type namedResources struct {
	Name      string                      `json:"name"`
	Resources corev1.ResourceRequirements `json:"resources"`
}

func resourcesOf(containers []corev1.Container) []namedResources {
	var out []namedResources
	for i := range containers {
		out = append(out, namedResources{containers[i].Name, containers[i].Resources})
	}
	return out
}
