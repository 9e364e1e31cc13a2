package podrules

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	resourcehelper "k8s.io/component-helpers/resource"
)

// DefaultPodResources completes the pod-level resources of a new or resized pod, whose containers have their defaults.
// A missing request is the containers' sum if they request the resource, and the pod's limit otherwise. A missing limit
// is the containers' sum if each container has one, but at least the request.
func DefaultPodResources(spec *corev1.PodSpec) {
	own := spec.Resources
	if own == nil || len(own.Requests)+len(own.Limits) == 0 {
		return
	}
	RoundUp(own.Requests)
	RoundUp(own.Limits)
	limits := ContainerLimits(spec)
	for name, sum := range limits {
		if _, requested := own.Requests[name]; !requested && hugePages(name) {
			setMissing(&own.Limits, name, sum)
		}
	}
	for name, sum := range ContainerRequests(spec) {
		if !hugePages(name) {
			setMissing(&own.Requests, name, sum)
		}
	}
	for name, limit := range own.Limits {
		setMissing(&own.Requests, name, limit)
	}
	for name, request := range own.Requests {
		unlimited := func(c corev1.Container) bool {
			_, limited := c.Resources.Limits[name]
			return !limited
		}
		sum, found := limits[name]
		if !found || slices.ContainsFunc(spec.InitContainers, unlimited) || slices.ContainsFunc(spec.Containers, unlimited) {
			continue
		}
		if request.Cmp(sum) > 0 {
			sum = request
		}
		setMissing(&own.Limits, name, sum)
	}
}

func hugePages(name corev1.ResourceName) bool {
	return strings.HasPrefix(string(name), corev1.ResourceHugePagesPrefix)
}

// setMissing sets a resource that the list lacks, if a pod as a whole can have it.
func setMissing(list *corev1.ResourceList, name corev1.ResourceName, amount resource.Quantity) {
	if _, found := (*list)[name]; found || !IsPodLevelResource(name) {
		return
	}
	if *list == nil {
		*list = corev1.ResourceList{}
	}
	(*list)[name] = amount.DeepCopy()
}

// IsPodLevelResource reports whether spec.resources may name the resource: CPU, memory or huge pages.
func IsPodLevelResource(name corev1.ResourceName) bool {
	return resourcehelper.IsSupportedPodLevelResource(name)
}
