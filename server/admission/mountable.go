package admission

import (
	"fmt"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/podrules"
)

// limitSecrets is the annotation of an account whose pods may use only the Secrets that it lists.
const limitSecrets = "kubernetes.io/enforce-mountable-secrets"

func limitsSecrets(sa *corev1.ServiceAccount) bool {
	limits, _ := strconv.ParseBool(sa.Annotations[limitSecrets]) // an invalid value counts as false
	return limits
}

// secretsOf lists the Secrets that the pod refers to.
func secretsOf(pod *corev1.Pod) []string { return podrules.References(pod, "secrets") }

// mountable returns an error for the first Secret that the pod uses and its ServiceAccount does not list.
func mountable(sa *corev1.ServiceAccount, pod *corev1.Pod) error {
	for _, v := range pod.Spec.Volumes {
		if v.Secret != nil && !lists(sa, v.Secret.SecretName) {
			return fmt.Errorf("volume with secret.secretName=%q is not allowed because service account %s does not reference that secret",
				v.Secret.SecretName, sa.Name)
		}
	}
	for _, c := range pod.Spec.InitContainers {
		if err := environmentOf(sa, "init container", c.Name, c.Env, c.EnvFrom); err != nil {
			return err
		}
	}
	for _, c := range pod.Spec.Containers {
		if err := environmentOf(sa, "container", c.Name, c.Env, c.EnvFrom); err != nil {
			return err
		}
	}
	for i, s := range pod.Spec.ImagePullSecrets {
		if !slices.Contains(sa.ImagePullSecrets, s) {
			return fmt.Errorf("imagePullSecrets[%d].name=%q is not allowed because service account %s does not reference that imagePullSecret",
				i, s.Name, sa.Name)
		}
	}
	return nil
}

func mountableEphemeral(sa *corev1.ServiceAccount, pod *corev1.Pod) error {
	for _, c := range pod.Spec.EphemeralContainers {
		if err := environmentOf(sa, "ephemeral container", c.Name, c.Env, c.EnvFrom); err != nil {
			return err
		}
	}
	return nil
}

func environmentOf(sa *corev1.ServiceAccount, kind, container string, vars []corev1.EnvVar, from []corev1.EnvFromSource) error {
	const refusal = "%s %s with %s referencing secret.secretName=%q is not allowed because service account %s does not reference that secret"
	for _, v := range vars {
		if v.ValueFrom != nil && v.ValueFrom.SecretKeyRef != nil && !lists(sa, v.ValueFrom.SecretKeyRef.Name) {
			return fmt.Errorf(refusal, kind, container, "envVar "+v.Name, v.ValueFrom.SecretKeyRef.Name, sa.Name)
		}
	}
	for _, f := range from {
		if f.SecretRef != nil && !lists(sa, f.SecretRef.Name) {
			return fmt.Errorf(refusal, kind, container, "envFrom", f.SecretRef.Name, sa.Name)
		}
	}
	return nil
}

func lists(sa *corev1.ServiceAccount, secret string) bool {
	return slices.ContainsFunc(sa.Secrets, func(r corev1.ObjectReference) bool { return r.Name == secret })
}
