package warnings

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// gated warns about a field that Kubernetes drops unless a feature gate is on, and that Holt stores without acting on it.
func (l *List) gated(set bool, path *field.Path, name string, more ...string) {
	if set {
		l.add("%s: Holt ignores this field, as Kubernetes does when its feature gate is off", path.Child(name, more...))
	}
}

func gatedInPod(l *List, spec *corev1.PodSpec, path *field.Path) {
	l.gated(spec.SchedulingGroup != nil, path, "schedulingGroup")
	l.gated(len(spec.EvictionResponders) > 0, path, "evictionResponders")
}

func gatedInContainer(l *List, c *corev1.Container, path *field.Path) {
	l.gated(slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return len(m.BindMountOptions) > 0 }),
		path, "volumeMounts[*]", "bindMountOptions")
	for _, p := range []struct {
		name  string
		probe *corev1.Probe
	}{{"livenessProbe", c.LivenessProbe}, {"readinessProbe", c.ReadinessProbe}, {"startupProbe", c.StartupProbe}} {
		l.gated(p.probe != nil && p.probe.HTTPGet != nil && p.probe.HTTPGet.Protocol != nil, path, p.name, "httpGet", "protocol")
	}
}

func gatedInVolume(l *List, v *corev1.Volume, path *field.Path) {
	l.gated(v.EmptyDir != nil && v.EmptyDir.Mode != nil, path, "emptyDir", "mode")
	l.gated(v.Secret != nil && v.Secret.DefaultUser != nil, path, "secret", "defaultUser")
	l.gated(v.Secret != nil && ownedKeys(v.Secret.Items), path, "secret", "items[*]", "user")
	l.gated(v.ConfigMap != nil && v.ConfigMap.DefaultUser != nil, path, "configMap", "defaultUser")
	l.gated(v.ConfigMap != nil && ownedKeys(v.ConfigMap.Items), path, "configMap", "items[*]", "user")
	l.gated(v.DownwardAPI != nil && v.DownwardAPI.DefaultUser != nil, path, "downwardAPI", "defaultUser")
	l.gated(v.DownwardAPI != nil && ownedFields(v.DownwardAPI.Items), path, "downwardAPI", "items[*]", "user")
	l.gated(v.Projected != nil && v.Projected.DefaultUser != nil, path, "projected", "defaultUser")
	l.gated(v.Projected != nil && slices.ContainsFunc(v.Projected.Sources, ownedSource), path, "projected", "sources[*]", "*", "user")
}

func ownedKeys(items []corev1.KeyToPath) bool {
	return slices.ContainsFunc(items, func(i corev1.KeyToPath) bool { return i.User != nil })
}

func ownedFields(items []corev1.DownwardAPIVolumeFile) bool {
	return slices.ContainsFunc(items, func(i corev1.DownwardAPIVolumeFile) bool { return i.User != nil })
}

func ownedSource(s corev1.VolumeProjection) bool {
	return (s.Secret != nil && ownedKeys(s.Secret.Items)) ||
		(s.ConfigMap != nil && ownedKeys(s.ConfigMap.Items)) ||
		(s.DownwardAPI != nil && ownedFields(s.DownwardAPI.Items)) ||
		(s.ServiceAccountToken != nil && s.ServiceAccountToken.User != nil) ||
		(s.ClusterTrustBundle != nil && s.ClusterTrustBundle.User != nil) ||
		(s.PodCertificate != nil && s.PodCertificate.User != nil)
}
