package servicecidr

import (
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
)

// Finalizer keeps a ServiceCIDR while Services need it.
const Finalizer = "networking.k8s.io/service-cidr-finalizer"

// recheckInterval is the time between two searches for the Services of a deleted range. The first search waits as long, so that
// it finds Services that were admitted just before the deletion.
const recheckInterval = 5 * time.Second

const defaultName = "kubernetes"

// Default returns the ServiceCIDR for the ranges of --service-cidr.
func Default(configured dualstack.Prefixes) *networkingv1.ServiceCIDR {
	return &networkingv1.ServiceCIDR{ObjectMeta: metav1.ObjectMeta{Name: defaultName, Finalizers: []string{Finalizer}},
		Spec: networkingv1.ServiceCIDRSpec{CIDRs: configured.Strings()}}
}

// New returns the controller of ServiceCIDRs. configured has the ranges of --service-cidr.
func New(configured []netip.Prefix) controllers.Controller {
	return controllers.Controller{
		Name:    "service-cidr-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{kinds.ServiceCIDRs: controllers.Self},
		Plan: func(v fsm.View, key fsm.Key, now time.Time) (p controllers.Plan) {
			if o, ok := v.Get(key); ok {
				p = plan(v, o.Value.(*networkingv1.ServiceCIDR).DeepCopy(), configured, now)
			} else if key.Name == defaultName {
				p.Create(kinds.ServiceCIDRs, Default(configured))
			}
			return p
		},
	}
}

// Ready returns the Ready condition that the range should have.
func Ready(cidr *networkingv1.ServiceCIDR, now time.Time) metav1.Condition {
	c := metav1.Condition{Type: networkingv1.ServiceCIDRConditionReady, Status: metav1.ConditionTrue,
		LastTransitionTime: metav1.NewTime(now), Message: "Kubernetes Service CIDR is ready"}
	if cidr.DeletionTimestamp != nil {
		c.Status = metav1.ConditionFalse
		c.Reason = networkingv1.ServiceCIDRReasonTerminating
		c.Message = "Services still use this range. It will be removed once they are deleted or another ServiceCIDR covers their addresses; see kubectl get ipaddresses"
	}
	return c
}

func plan(v fsm.View, cidr *networkingv1.ServiceCIDR, configured []netip.Prefix, now time.Time) (p controllers.Plan) {
	deleted := cidr.DeletionTimestamp
	protected := slices.Contains(cidr.Finalizers, Finalizer)
	switch {
	case deleted == nil && !protected:
		cidr.Finalizers = append(cidr.Finalizers, Finalizer)
		p.Update(kinds.ServiceCIDRs, cidr)
	case meta.SetStatusCondition(&cidr.Status.Conditions, Ready(cidr, now)):
		p.UpdateStatus(kinds.ServiceCIDRs, cidr)
	case deleted == nil || !protected: // no finalizer to remove
	case now.Before(deleted.Add(recheckInterval)) || needed(v, kinds.PrefixesOf(cidr), kinds.ServiceRanges(v, configured)):
		p.At(now.Add(recheckInterval))
	default:
		cidr.Finalizers = slices.DeleteFunc(cidr.Finalizers, func(f string) bool { return f == Finalizer })
		p.Update(kinds.ServiceCIDRs, cidr)
	}
	return p
}

// needed reports whether a Service has an address in the deleted ranges and in no remaining range.
func needed(v fsm.View, deleted, remaining dualstack.Prefixes) bool {
	for o := range v.List("services", "") {
		for _, a := range kinds.ClusterIPs(o.Value.(*corev1.Service)) {
			if deleted.Contains(a) && !remaining.Contains(a) {
				return true
			}
		}
	}
	return false
}
