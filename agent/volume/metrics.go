package volume

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"
)

// Plugin names the type of a volume as the kubelet's metrics do. A claim counts as local until it has a place.
func Plugin(v *corev1.Volume, place string) string { return typeOf(v).pluginAt(place) }

func (t *volumeType) pluginAt(place string) string {
	plugin := t.plugin
	if t.external {
		_, actual, _ := parsePlace(place)
		plugin = cmp.Or(actual, plugin)
	}
	return "kubernetes.io/" + plugin
}
