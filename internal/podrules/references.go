package podrules

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// References lists the names of the ConfigMaps or Secrets that a pod's specification mentions.
func References(pod *corev1.Pod, resource string) []string {
	var names []string
	if resource == "secrets" {
		for _, s := range pod.Spec.ImagePullSecrets {
			names = append(names, s.Name)
		}
	}
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		names = append(names, environment(c.EnvFrom, c.Env, resource)...)
	}
	for _, c := range pod.Spec.EphemeralContainers {
		names = append(names, environment(c.EnvFrom, c.Env, resource)...)
	}
	for i := range pod.Spec.Volumes {
		names = append(names, volume(&pod.Spec.Volumes[i], resource)...)
	}
	return names
}

func environment(from []corev1.EnvFromSource, vars []corev1.EnvVar, resource string) []string {
	var names []string
	for _, e := range from {
		names = append(names, envSource(e, resource)...)
	}
	for _, e := range vars {
		names = append(names, envVar(e, resource)...)
	}
	return names
}

func envSource(e corev1.EnvFromSource, resource string) []string {
	switch {
	case resource == "secrets" && e.SecretRef != nil:
		return []string{e.SecretRef.Name}
	case resource == "configmaps" && e.ConfigMapRef != nil:
		return []string{e.ConfigMapRef.Name}
	}
	return nil
}

func envVar(e corev1.EnvVar, resource string) []string {
	switch {
	case e.ValueFrom == nil:
	case resource == "secrets" && e.ValueFrom.SecretKeyRef != nil:
		return []string{e.ValueFrom.SecretKeyRef.Name}
	case resource == "configmaps" && e.ValueFrom.ConfigMapKeyRef != nil:
		return []string{e.ValueFrom.ConfigMapKeyRef.Name}
	}
	return nil
}

func volume(v *corev1.Volume, resource string) []string {
	var names []string
	switch {
	case resource == "secrets" && v.Secret != nil:
		names = append(names, v.Secret.SecretName)
	case resource == "configmaps" && v.ConfigMap != nil:
		names = append(names, v.ConfigMap.Name)
	case resource == "secrets" && v.CSI != nil && v.CSI.NodePublishSecretRef != nil:
		names = append(names, v.CSI.NodePublishSecretRef.Name)
	case v.Projected != nil:
		for _, s := range v.Projected.Sources {
			if resource == "secrets" && s.Secret != nil {
				names = append(names, s.Secret.Name)
			}
			if resource == "configmaps" && s.ConfigMap != nil {
				names = append(names, s.ConfigMap.Name)
			}
		}
	}
	return names
}
