package quota

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/podrules"
)

// ErrExceeded matches the rejection of an object for which a quota has no room.
var ErrExceeded = errors.New(problem.TextQuotaExceeded)

// Expires returns when a deleted pod stops counting although it is still stored; false means never. A pod that outlasts
// twice its grace period is on a lost node, and must not keep its owner from replacing it.
func Expires(obj fsm.Value) (time.Time, bool) {
	pod, ok := obj.(*corev1.Pod)
	if !ok || podrules.HasEnded(pod) || pod.DeletionTimestamp == nil || pod.DeletionGracePeriodSeconds == nil {
		return time.Time{}, false
	}
	return pod.DeletionTimestamp.Add(time.Duration(*pod.DeletionGracePeriodSeconds) * time.Second), true
}

// usePod counts the pod. It adds the pod's requests and limits only if the quota limits more than the number of pods, because
// the sums are costly.
func usePod(u corev1.ResourceList, pod *corev1.Pod, limited corev1.ResourceList) {
	u[corev1.ResourcePods] = number(1)
	for name := range limited {
		if name != corev1.ResourcePods && name != countPrefix+podsResource {
			compute(u, podrules.HeldRequests(pod), podrules.HeldLimits(pod))
			return
		}
	}
}

// compute adds requests and limits under the names that quotas have for them.
func compute(u, requests, limits corev1.ResourceList) {
	for name, amount := range requests {
		asked := corev1.DefaultResourceRequestsPrefix + name
		switch {
		case name == corev1.ResourceCPU, name == corev1.ResourceMemory, name == corev1.ResourceEphemeralStorage,
			strings.HasPrefix(string(name), corev1.ResourceHugePagesPrefix):
			u[name] = amount
			u[asked] = amount
		case extended(name):
			u[asked] = amount
		}
	}
	for _, name := range []corev1.ResourceName{corev1.ResourceCPU, corev1.ResourceMemory, corev1.ResourceEphemeralStorage} {
		if amount, limited := limits[name]; limited {
			u["limits."+name] = amount
		}
	}
}

// extended reports whether the name is an extended resource, such as a device.
func extended(name corev1.ResourceName) bool {
	domain, _, prefixed := strings.Cut(string(name), "/")
	native := !prefixed || domain == "kubernetes.io" || strings.HasSuffix(domain, ".kubernetes.io")
	if domain == "deviceclass.resource.kubernetes.io" {
		return true
	}
	return !native && len(validation.IsQualifiedName(corev1.DefaultResourceRequestsPrefix+string(name))) == 0
}

// demanded are the amounts that each container must name if a quota limits them. Kubernetes adds no others.
var demanded = []corev1.ResourceName{corev1.ResourceCPU, corev1.ResourceMemory, corev1.ResourceRequestsCPU,
	corev1.ResourceRequestsMemory, corev1.ResourceLimitsCPU, corev1.ResourceLimitsMemory}

// Unnamed returns an error that lists the containers that omit a resource of limits, or nil.
func Unnamed(pod *corev1.Pod, limits corev1.ResourceList) error {
	if podrules.HasPodLevelResources(&pod.Spec) {
		return nil
	}
	missing := map[corev1.ResourceName][]string{}
	for _, c := range slices.Concat(pod.Spec.Containers, pod.Spec.InitContainers) {
		named := corev1.ResourceList{}
		compute(named, c.Resources.Requests, c.Resources.Limits)
		for _, name := range demanded {
			_, limited := limits[name]
			if _, has := named[name]; limited && !has {
				missing[name] = append(missing[name], c.Name)
			}
		}
	}
	if len(missing) == 0 {
		return nil
	}
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(missing)) {
		slices.Sort(missing[name])
		parts = append(parts, fmt.Sprintf("%s for: %s", name, strings.Join(slices.Compact(missing[name]), ",")))
	}
	return fmt.Errorf("must specify %s", strings.Join(parts, "; "))
}
