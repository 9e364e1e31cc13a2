package oci

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

// Field returns a field of the pod as the downward API names it, such as metadata.labels['app'].
func Field(pod *corev1.Pod, path string, at Surroundings) (string, error) {
	if base, key, ok := subscript(path); ok {
		switch base {
		case "metadata.labels":
			return pod.Labels[key], nil
		case "metadata.annotations":
			return pod.Annotations[key], nil
		}
		return "", fmt.Errorf("field %q is not known", path)
	}
	switch path {
	case "metadata.name":
		return pod.Name, nil
	case "metadata.namespace":
		return pod.Namespace, nil
	case "metadata.uid":
		return string(pod.UID), nil
	case "metadata.labels":
		return formatMap(pod.Labels), nil
	case "metadata.annotations":
		return formatMap(pod.Annotations), nil
	case "spec.nodeName", "spec.host":
		return pod.Spec.NodeName, nil
	case "spec.serviceAccountName":
		return pod.Spec.ServiceAccountName, nil
	case "status.hostIP":
		return cmp.Or(at.HostIPs...), nil
	case "status.hostIPs":
		return strings.Join(at.HostIPs, ","), nil
	case "status.podIP":
		return cmp.Or(at.PodIPs...), nil
	case "status.podIPs":
		return strings.Join(at.PodIPs, ","), nil
	}
	return "", fmt.Errorf("field %q is not known", path)
}

// subscript splits metadata.labels['app'] into its base and key.
func subscript(path string) (base, key string, ok bool) {
	base, rest, ok := strings.Cut(path, "['")
	if !ok {
		return path, "", false
	}
	key, ok = strings.CutSuffix(rest, "']")
	return base, key, ok
}

func formatMap(m map[string]string) string {
	var out strings.Builder
	for _, k := range slices.Sorted(maps.Keys(m)) {
		fmt.Fprintf(&out, "%s=%q\n", k, m[k])
	}
	return strings.TrimSuffix(out.String(), "\n")
}

// resourceField returns a request or limit, rounded up to the divisor. A limit that is not set has its default.
func resourceField(pod *corev1.Pod, c *corev1.Container, ref *corev1.ResourceFieldSelector, at Surroundings) (string, error) {
	if ref.ContainerName != "" && ref.ContainerName != c.Name {
		c = findContainer(pod, ref.ContainerName)
		if c == nil {
			return "", fmt.Errorf("container %q is not in the pod", ref.ContainerName)
		}
	}
	kind, name, ok := strings.Cut(ref.Resource, ".")
	if !ok || (kind != "limits" && kind != "requests") {
		return "", fmt.Errorf("resource %q is not known; use limits.NAME or requests.NAME", ref.Resource)
	}
	list := c.Resources.Requests
	if kind == "limits" {
		list = c.Resources.Limits
	}
	quantity := list[corev1.ResourceName(name)]
	if quantity.IsZero() && kind == "limits" {
		quantity = defaultLimit(pod, corev1.ResourceName(name), at)
	}
	divisor := ref.Divisor
	if divisor.IsZero() {
		divisor = resource.MustParse("1")
	}
	if name == string(corev1.ResourceCPU) {
		return strconv.FormatInt(int64(math.Ceil(float64(quantity.MilliValue())/float64(divisor.MilliValue()))), 10), nil
	}
	return strconv.FormatInt(int64(math.Ceil(float64(quantity.Value())/float64(divisor.Value()))), 10), nil
}

// defaultLimit returns what a container without a limit may use: the pod's own CPU or memory limit, or else all that the node
// has for pods.
func defaultLimit(pod *corev1.Pod, name corev1.ResourceName, at Surroundings) resource.Quantity {
	inherited := name == corev1.ResourceCPU || name == corev1.ResourceMemory
	if inherited && pod.Spec.Resources != nil {
		limit := pod.Spec.Resources.Limits[name]
		if !limit.IsZero() {
			return limit
		}
	}
	return at.Allocatable[name]
}

func findContainer(pod *corev1.Pod, name string) *corev1.Container {
	for _, list := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range list {
			if list[i].Name == name {
				return &list[i]
			}
		}
	}
	return nil
}
