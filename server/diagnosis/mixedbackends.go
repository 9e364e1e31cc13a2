package diagnosis

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/diagnosis/apps"
)

const nextNarrowSelector = "add a label to the selector that only the intended pods have"

// mixedBackends warns about a Service whose selector matches pods of unrelated apps, which then share its clients.
// Two versions of one image, as in a canary release, are not unrelated.
func (v visit) mixedBackends(s *corev1.Service) (found bool) {
	if s.Spec.ClusterIP == corev1.ClusterIPNone {
		return false
	}
	var first *corev1.Pod
	for _, pod := range v.podsBehind(s) {
		if !podutil.Ready(pod) || !podutil.Active(pod) || !servesAnyPort(pod, s) {
			continue
		}
		first = cmp.Or(first, pod)
		if shareImage(first, pod) {
			continue
		}
		one := v.appOf(first)
		other := v.appOf(pod)
		if one != other && v.may(pods, s.Namespace, "") {
			v.warn(fmt.Sprintf("its selector %s matches the pods of both %s and %s, which run different images", labels.Set(s.Spec.Selector), Label(one), Label(other)),
				nextNarrowSelector, v.kubectl("describe"))
			return true
		}
	}
	return false
}

// secondInstance points out a Service that has the name of one app, and also selects another app that has its own Service. That
// happens when two copies of a manifest share their labels, but a canary release may intend it.
func (v visit) secondInstance(s *corev1.Service) {
	if s.Spec.ClusterIP == corev1.ClusterIPNone || !v.mayQuietly("list", v.keyOf(pods, "")) {
		return
	}
	var own, other fsm.Key
	for _, pod := range v.podsBehind(s) {
		app := v.appOf(pod)
		_, hasService := v.View.Get(v.keyOf(services, app.Name))
		switch {
		case !podutil.Ready(pod) || app.Resource == pods:
		case app.Name == s.Name:
			own = app
		case hasService:
			other = app
		}
	}
	if own.Name != "" && other.Name != "" {
		v.advise(fmt.Sprintf("its selector %s matches the pods of %s as well as those of %s, so both get its clients", labels.Set(s.Spec.Selector), Label(other), Label(own)),
			"unless that is intended, "+nextNarrowSelector, v.kubectl("describe"))
	}
}

func (v visit) appOf(pod *corev1.Pod) fsm.Key {
	o, _ := v.View.Get(fsm.Key{Resource: pods, Namespace: pod.Namespace, Name: pod.Name})
	return apps.Of(v.View, o)
}

// servesAnyPort reports whether the pod is an endpoint of the Service. A named targetPort leaves out the pods that lack it.
func servesAnyPort(pod *corev1.Pod, s *corev1.Service) bool {
	return slices.ContainsFunc(s.Spec.Ports, func(p corev1.ServicePort) bool {
		return anyHasTargetPort([]*corev1.Pod{pod}, s, p)
	})
}

// shareImage reports whether two pods have an image in common, whatever its tag or digest.
func shareImage(a, b *corev1.Pod) bool {
	name := func(c corev1.Container) string {
		image, _, _ := strings.Cut(c.Image, "@")
		image, _, _ = strings.Cut(path.Base(image), ":")
		return image
	}
	return slices.ContainsFunc(a.Spec.Containers, func(one corev1.Container) bool {
		return slices.ContainsFunc(b.Spec.Containers, func(other corev1.Container) bool { return name(one) == name(other) })
	})
}
