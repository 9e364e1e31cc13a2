package warnings

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/server/kinds/podspec"
)

const (
	useSeccomp = `non-functional in v1.27+; use the "seccompProfile" field instead`
	useSysctls = `non-functional in v1.11+; use the "sysctls" field instead`
)

// Pod warns about a pod's name, annotations and specification.
func Pod(l *List, p *corev1.Pod) {
	l.hostname(p.Name, "the Pod's hostname")
	pod(l, p.Annotations, &p.Spec, nil)
}

// pod examines a pod or the template at root.
func pod(l *List, annotations map[string]string, spec *corev1.PodSpec, root *field.Path) {
	path := root.Child("spec")
	scheduling(l, spec, path)
	podAnnotations(l, annotations, spec, root)
	ignoredInPod(l, annotations, spec, root)
	for i := range spec.Volumes {
		podVolume(l, &spec.Volumes[i], path.Child("volumes").Index(i))
	}
	gatedInPod(l, spec, path)
	nameResolution(l, spec, path)
	pullSecrets(l, spec.ImagePullSecrets, path)
	l.wholeBytes(spec.Overhead, path, "overhead")
	ports := portIndex{numbers: map[portNumber][]declaredPort{}, names: map[string]*field.Path{}}
	podspec.EachContainer(spec, path, func(c *corev1.Container, at *field.Path) {
		l.wholeBytes(c.Resources.Limits, at, "resources", "limits")
		l.wholeBytes(c.Resources.Requests, at, "resources", "requests")
		environment(l, c.Env, at)
		gatedInContainer(l, c, at)
		for i, port := range c.Ports {
			ports.add(l, port, at.Child("ports").Index(i))
		}
	})
	if ptr.Deref(spec.TerminationGracePeriodSeconds, 0) < 0 {
		l.add("%s: must be >= 0; negative values are invalid and will be treated as 1", path.Child("terminationGracePeriodSeconds"))
	}
}

func podAnnotations(l *List, annotations map[string]string, spec *corev1.PodSpec, root *field.Path) {
	if len(annotations) == 0 {
		return
	}
	l.annotation(root, annotations, "scheduler.alpha.kubernetes.io/critical-pod", `non-functional in v1.16+; use the "priorityClassName" field instead`)
	l.annotation(root, annotations, "security.alpha.kubernetes.io/sysctls", useSysctls)
	l.annotation(root, annotations, "security.alpha.kubernetes.io/unsafe-sysctls", useSysctls)
	shared := ptr.Deref(spec.SecurityContext, corev1.PodSecurityContext{})
	if shared.SeccompProfile == nil {
		l.annotation(root, annotations, "seccomp.security.alpha.kubernetes.io/pod", useSeccomp)
	}
	podspec.EachContainer(spec, root, func(c *corev1.Container, _ *field.Path) {
		own := ptr.Deref(c.SecurityContext, corev1.SecurityContext{})
		if own.SeccompProfile == nil {
			l.annotation(root, annotations, "container.seccomp.security.alpha.kubernetes.io/"+c.Name, useSeccomp)
		}
		if own.AppArmorProfile == nil && shared.AppArmorProfile == nil {
			key := podspec.ContainerAppArmor + c.Name
			l.annotation(root, annotations, key, `deprecated since v1.30; use the "appArmorProfile" field instead`)
			if annotations[key] == "runtime/default" {
				l.annotation(root, annotations, key, "Holt ignores runtime/default here, so the container gets no AppArmor profile")
			}
		}
	})
}

func nameResolution(l *List, spec *corev1.PodSpec, path *field.Path) {
	seen := map[string]bool{}
	for i, alias := range spec.HostAliases {
		at := path.Child("hostAliases").Index(i).Child("ip")
		if seen[alias.IP] {
			l.add("%s: duplicate ip %q", at, alias.IP)
		}
		seen[alias.IP] = true
		l.ip(at, alias.IP)
	}
	if spec.DNSConfig != nil {
		for i, server := range spec.DNSConfig.Nameservers {
			l.ip(path.Child("dnsConfig", "nameservers").Index(i), server)
		}
	}
}

func pullSecrets(l *List, refs []corev1.LocalObjectReference, path *field.Path) {
	seen := map[string]bool{}
	for i, ref := range refs {
		switch at := path.Child("imagePullSecrets").Index(i).Child("name"); {
		case ref.Name == "":
			l.add(`%s: invalid empty name ""`, at)
		case seen[ref.Name]:
			l.add("%s: duplicate name %q", at, ref.Name)
		}
		seen[ref.Name] = true
	}
}

// environment warns about a second definition of a variable, unless it extends the first, as PATH=$(PATH):/opt does.
func environment(l *List, vars []corev1.EnvVar, path *field.Path) {
	seen := map[string]bool{}
	for i, v := range vars {
		if !seen[v.Name] {
			seen[v.Name] = true
			continue
		}
		self := "$(" + v.Name + ")"
		extendsEarlier := v.Value != self && strings.Contains(v.Value, self)
		if !extendsEarlier {
			l.add("%s: hides previous definition of %q, which may be dropped when using apply", path.Child("env").Index(i), v.Name)
		}
	}
}
