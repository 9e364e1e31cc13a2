package volume

import (
	"cmp"
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// plugins has the kubelet's names for the types that it does not call by their field. All claims are folders of the node.
var plugins = map[string]string{
	"emptyDir": "empty-dir", "hostPath": "host-path", "configMap": "configmap", "downwardAPI": "downward-api",
	"persistentVolumeClaim": "local-volume", "ephemeral": "local-volume", "": "unsupported",
}

// Plugin names the type of a volume as the kubelet's metrics do.
func Plugin(v *corev1.Volume) string {
	name := typeOf(v).name
	return "kubernetes.io/" + cmp.Or(plugins[name], name)
}

// Observed makes the set call observe after each attempt to set up or update a volume. It returns the set.
func (s *Set) Observed(observe func(v *corev1.Volume, began time.Time, err error)) *Set {
	s.observe = observe
	return s
}

func (s *Set) setUp(ctx context.Context, t *volumeType, r request) (place string, next time.Time, err error) {
	began := time.Now()
	if place, next, err = t.setUp(ctx, r); s.observe != nil {
		s.observe(r.volume, began, err)
	}
	return place, next, err
}
