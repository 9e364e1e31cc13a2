package devicetainteviction

import (
	"math"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/resourceclaim"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/kinds"
)

// maxTolerationSeconds is the longest toleration that fits into a time.Duration.
const maxTolerationSeconds = int64(math.MaxInt64 / time.Second)

// eviction is the time at which one taint evicts a pod.
type eviction struct {
	at   time.Time
	rule types.UID // empty if the taint comes from a ResourceSlice
}

// evictionsOf returns an eviction for each taint that will evict the pod.
func evictionsOf(v fsm.View, pod *corev1.Pod) (evictions []eviction) {
	for _, claim := range claimsOf(v, pod) {
		if !holds(pod, claim) {
			continue
		}
		for _, device := range claim.Status.Allocation.Devices.Results {
			add := func(taint resourcev1.DeviceTaint, rule types.UID) {
				if at, willEvict := toleratedUntil(device.Tolerations, taint); willEvict {
					evictions = append(evictions, eviction{at, rule})
				}
			}
			for _, taint := range publishedTaints(v, &device) {
				add(taint, "")
			}
			for o := range v.List(rules, "") {
				if rule := o.Value.(*resourcev1.DeviceTaintRule); selects(rule, device.Driver, device.Pool, device.Device) {
					add(rule.Spec.Taint, rule.UID)
				}
			}
		}
	}
	return evictions
}

// holds reports whether the pod is active on a node, and has a reservation of the allocated claim.
func holds(pod *corev1.Pod, claim *resourcev1.ResourceClaim) bool {
	return pod.Spec.NodeName != "" && podutil.Active(pod) && claim.Status.Allocation != nil &&
		slices.ContainsFunc(claim.Status.ReservedFor, func(r resourcev1.ResourceClaimConsumerReference) bool { return r.UID == pod.UID })
}

func evicts(taint resourcev1.DeviceTaint) bool {
	return taint.Effect == resourcev1.DeviceTaintEffectNoExecute
}

// toleratedUntil returns when the taint evicts a device's pods. It reports false if the taint never does.
func toleratedUntil(tolerations []resourcev1.DeviceToleration, taint resourcev1.DeviceTaint) (time.Time, bool) {
	var seconds []int64
	for _, t := range tolerations {
		if t.Effect != resourcev1.DeviceTaintEffectNoExecute || !resourceclaim.ToleratesTaint(t, taint) {
			continue
		}
		if t.TolerationSeconds == nil {
			return time.Time{}, false
		}
		seconds = append(seconds, min(max(*t.TolerationSeconds, 0), maxTolerationSeconds))
	}
	at := ptr.Deref(taint.TimeAdded, metav1.Time{}).Time
	if len(seconds) > 0 {
		at = at.Add(time.Duration(slices.Min(seconds)) * time.Second)
	}
	return at, evicts(taint)
}

// currentSlices returns the slices of a pool's newest generation.
func currentSlices(v fsm.View, driver, pool string) (current []*resourcev1.ResourceSlice) {
	for o := range v.ByIndex(resourceSlices, kinds.ByPool, driver+"/"+pool) {
		switch s := o.Value.(*resourcev1.ResourceSlice); {
		case len(current) == 0 || s.Spec.Pool.Generation > current[0].Spec.Pool.Generation:
			current = append(current[:0], s)
		case s.Spec.Pool.Generation == current[0].Spec.Pool.Generation:
			current = append(current, s)
		}
	}
	return current
}

// publishedTaints returns the taints that the driver has given the device.
func publishedTaints(v fsm.View, device *resourcev1.DeviceRequestAllocationResult) []resourcev1.DeviceTaint {
	for _, s := range currentSlices(v, device.Driver, device.Pool) {
		for i := range s.Spec.Devices {
			if s.Spec.Devices[i].Name == device.Device {
				return s.Spec.Devices[i].Taints
			}
		}
	}
	return nil
}

// selects reports whether the rule applies to the device. A rule without a selector applies to no device.
func selects(rule *resourcev1.DeviceTaintRule, driver, pool, device string) bool {
	s := rule.Spec.DeviceSelector
	return s != nil && ptr.Deref(s.Driver, driver) == driver && ptr.Deref(s.Pool, pool) == pool && ptr.Deref(s.Device, device) == device
}
