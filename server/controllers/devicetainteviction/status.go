package devicetainteviction

import (
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
)

// reportPeriod is the shortest time between two reports on one generation of a rule, as in Kubernetes.
const reportPeriod = 10 * time.Second

// report writes the rule's condition.
func (e evictor) report(v fsm.View, p *controllers.Plan, rule *resourcev1.DeviceTaintRule, now time.Time) {
	old := meta.FindStatusCondition(rule.Status.Conditions, resourcev1.DeviceTaintConditionEvictionInProgress)
	if old != nil && old.ObservedGeneration == rule.Generation {
		if !evicts(rule.Spec.Taint) {
			return
		}
		if due := old.LastTransitionTime.Add(reportPeriod); now.Before(due) {
			p.At(due)
			return
		}
	}
	next := rule.DeepCopy()
	c := e.condition(v, rule)
	if meta.SetStatusCondition(&next.Status.Conditions, c) {
		meta.FindStatusCondition(next.Status.Conditions, c.Type).LastTransitionTime = metav1.NewTime(now.Truncate(time.Second))
		p.UpdateStatus(rules, next)
	}
}

func (e evictor) condition(v fsm.View, rule *resourcev1.DeviceTaintRule) metav1.Condition {
	c := metav1.Condition{Type: resourcev1.DeviceTaintConditionEvictionInProgress, Status: metav1.ConditionFalse,
		ObservedGeneration: rule.Generation}
	evicted := len(e[rule.UID])
	switch impact := e.impactOf(v, rule); {
	case rule.Spec.Taint.Effect == resourcev1.DeviceTaintEffectNone:
		c.Reason = "NoEffect"
		c.Message = fmt.Sprintf("%s selected. %s selected. %s would be evicted in %s if the effect was NoExecute. "+
			"This information will not be updated again. Recreate the DeviceTaintRule to trigger an update.",
			countNoun(published(v, rule), "published device", "published devices"),
			countNoun(impact.devices, "allocated device", "allocated devices"),
			countNoun(len(impact.pods), "pod", "pods"), impact.namespaceCount())
	case !evicts(rule.Spec.Taint):
		c.Reason = "OtherEffect"
		c.Message = "Eviction only happens for the NoExecute effect."
	case len(impact.pods) > 0:
		c.Status = metav1.ConditionTrue
		c.Reason = "PodsPendingEviction"
		c.Message = fmt.Sprintf("%s to be evicted in %s.", countNoun(len(impact.pods), "pod needs", "pods need"), impact.namespaceCount())
	case evicted > 0:
		c.Reason = "Completed"
	default:
		c.Reason = "NotStarted"
	}
	if evicted > 0 {
		c.Message = strings.TrimSpace(c.Message + " " + countNoun(evicted, "pod", "pods") + " evicted since starting the controller.")
	}
	return c
}

// impact counts the allocated devices that a rule selects, and the pods that it has yet to evict if its effect is
// NoExecute.
type impact struct {
	devices    int
	pods       sets.Set[fsm.Key]
	namespaces sets.Set[string]
}

func (e evictor) impactOf(v fsm.View, rule *resourcev1.DeviceTaintRule) impact {
	r := impact{pods: sets.New[fsm.Key](), namespaces: sets.New[string]()}
	taint := rule.Spec.Taint
	taint.Effect = resourcev1.DeviceTaintEffectNoExecute
	for claim := range allocatedClaims(v) {
		threatened := false
		for _, device := range claim.Status.Allocation.Devices.Results {
			if selects(rule, device.Driver, device.Pool, device.Device) {
				_, willEvict := toleratedUntil(device.Tolerations, taint)
				r.devices++
				threatened = threatened || willEvict
			}
		}
		if !threatened {
			continue
		}
		for _, key := range consumers(claim) {
			if o, ok := v.Get(key); ok && holds(o.Value.(*corev1.Pod), claim) && !e[rule.UID].Has(o.Value.GetUID()) {
				r.pods.Insert(key)
				r.namespaces.Insert(key.Namespace)
			}
		}
	}
	return r
}

func (r impact) namespaceCount() string {
	return countNoun(len(r.namespaces), "namespace", "different namespaces")
}

// published counts the devices in current slices that the rule selects.
func published(v fsm.View, rule *resourcev1.DeviceTaintRule) (n int) {
	pools := sets.New[[2]string]()
	for o := range v.List(resourceSlices, "") {
		spec := &o.Value.(*resourcev1.ResourceSlice).Spec
		pools.Insert([2]string{spec.Driver, spec.Pool.Name})
	}
	for pool := range pools {
		for _, s := range currentSlices(v, pool[0], pool[1]) {
			for i := range s.Spec.Devices {
				if selects(rule, pool[0], pool[1], s.Spec.Devices[i].Name) {
					n++
				}
			}
		}
	}
	return n
}

func countNoun(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}
