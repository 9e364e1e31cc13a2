package loadbalancer

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	lb "github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/portclaim"
	"github.com/holt-project/holt/server/kinds"
)

const (
	services       = "services"
	endpointSlices = "endpointslices.discovery.k8s.io"
	// cloudFinalizer marks a Service for which a cloud's controller creates a load balancer.
	cloudFinalizer = "service.kubernetes.io/load-balancer-cleanup"
)

// Config has the settings of the controller.
type Config struct {
	// Off removes all addresses that the controller has assigned.
	Off bool
	// Ranges are the address ranges from the command-line flags.
	Ranges []lb.Range
	// VirtualIP is the address of the API, if it has one.
	VirtualIP   netip.Addr
	Reserved    portclaim.Reserved
	ConsolePort uint16
	Sites       []portclaim.Sites
}

// New returns the controller.
func New(c Config) controllers.Controller {
	watches := map[string]func(fsm.View, *fsm.Object) []fsm.Key{
		services: func(_ fsm.View, o *fsm.Object) []fsm.Key {
			return allIf(o.Value.(*corev1.Service).Spec.Type == corev1.ServiceTypeLoadBalancer)
		},
		"configmaps": func(_ fsm.View, o *fsm.Object) []fsm.Key {
			return allIf(o.Key == portclaim.RangesKey || o.Key == portclaim.ConsoleKey)
		},
		"nodes": ifAnyWithoutOwnAddress,
		endpointSlices: func(v fsm.View, o *fsm.Object) []fsm.Key {
			s, ok := v.Get(fsm.Key{Resource: services, Namespace: o.Namespace, Name: o.Value.GetLabels()[discoveryv1.LabelServiceName]})
			if !ok {
				return nil
			}
			svc := s.Value.(*corev1.Service)
			return allIf(kinds.HealthChecked(&svc.Spec) && len(lb.HeldPorts(svc)) > 0)
		},
	}
	for _, sites := range c.Sites {
		for _, resource := range sites.Resources {
			own := watches[resource]
			watches[resource] = func(v fsm.View, o *fsm.Object) []fsm.Key {
				if keys := ifAnyWithoutOwnAddress(v, o); keys != nil || own == nil {
					return keys
				}
				return own(v, o)
			}
		}
	}
	return controllers.Controller{Name: "service-lb-controller", Watches: watches, Plan: c.plan}
}

// allIf returns the controller's only key if dirty is true.
func allIf(dirty bool) []fsm.Key {
	if !dirty {
		return nil
	}
	return []fsm.Key{{Resource: services}}
}

func ifAnyWithoutOwnAddress(v fsm.View, _ *fsm.Object) []fsm.Key {
	for range v.ByIndex(services, kinds.ByBalancer, kinds.NoOwnAddress) {
		return allIf(true)
	}
	return nil
}

// decision is the status that a Service should have. The zero value removes the addresses and the condition.
type decision struct {
	ingress      []corev1.LoadBalancerIngress
	status       metav1.ConditionStatus
	reason, text string
	warning      string // appended to text
}

func rejection(reason, format string, args ...any) decision {
	return decision{status: metav1.ConditionFalse, reason: reason, text: fmt.Sprintf(format, args...)}
}

func (c Config) plan(v fsm.View, _ fsm.Key, now time.Time) (p controllers.Plan) {
	all := byRevision(v)
	addresses := newAddressPool(v, portclaim.Ranges(v, c.Ranges), c.VirtualIP, all)
	ports := portPool{view: v, reserved: c.Reserved.WithConsole(v, c.ConsolePort), sites: c.Sites, given: map[lb.Port]portclaim.Claim{}}
	slices.SortStableFunc(all, func(a, b *corev1.Service) int { return claimedSince(a, now).Compare(claimedSince(b, now)) })
	for _, svc := range all {
		condition := meta.FindStatusCondition(svc.Status.Conditions, lb.Condition)
		var d decision
		switch {
		case condition == nil && len(svc.Status.LoadBalancer.Ingress) > 0:
			continue // another program has assigned the addresses
		case condition != nil && condition.Status == metav1.ConditionUnknown:
			continue // already marked as OtherController
		case condition != nil && !lb.Owned(svc):
			d = decision{ingress: svc.Status.LoadBalancer.Ingress, status: metav1.ConditionUnknown, reason: "OtherController",
				text: "Another program has changed the status, so Holt leaves this Service alone. Clear the status to let Holt manage it again."}
		case c.Off || svc.Spec.LoadBalancerClass != nil || slices.Contains(svc.Finalizers, cloudFinalizer):
			// Holt does not serve this Service. The zero decision removes what Holt has assigned.
		case addresses.serves(svc):
			d = addresses.assign(svc)
		default:
			d = ports.assign(svc, claimedSince(svc, now))
			if lb.RequestedRange(svc) != lb.NodesRange && cmp.Or(lb.RequestedAddresses(svc), lb.RequestedRange(svc)) != "" {
				d.warning = fmt.Sprintf(" MetalLB's annotations have no effect until you add an address range to the ConfigMap kube-system/%s.", lb.RangesConfigMap)
			}
		}
		d.write(&p, svc, now)
	}
	return p
}

// byRevision returns all load balancers in the order of their last changes.
func byRevision(v fsm.View) []*corev1.Service {
	objects := slices.Collect(v.ByIndex(services, kinds.ByBalancer, kinds.OwnAddress))
	objects = slices.AppendSeq(objects, v.ByIndex(services, kinds.ByBalancer, kinds.NoOwnAddress))
	slices.SortFunc(objects, func(a, b *fsm.Object) int { return cmp.Compare(a.Revision, b.Revision) })
	all := make([]*corev1.Service, len(objects))
	for i, o := range objects {
		all[i] = o.Value.(*corev1.Service)
	}
	return all
}

// claimedSince returns since when the Service has been waiting for an address or a port. An edit restarts that time.
func claimedSince(svc *corev1.Service, now time.Time) time.Time {
	switch c := meta.FindStatusCondition(svc.Status.Conditions, lb.Condition); {
	case c == nil:
		return svc.CreationTimestamp.Time
	case c.Status == metav1.ConditionFalse && c.Reason != lb.Edited:
		return c.LastTransitionTime.Time
	}
	return now
}

// write plans the status, if it differs.
func (d decision) write(p *controllers.Plan, svc *corev1.Service, now time.Time) {
	c := metav1.Condition{Type: lb.Condition, Status: d.status, Reason: d.reason, Message: lb.Message(d.text+d.warning, d.ingress),
		LastTransitionTime: metav1.NewTime(now)}
	event := corev1.EventTypeNormal
	if d.warning != "" {
		event = corev1.EventTypeWarning
	}
	switch d.status {
	case metav1.ConditionFalse:
		c.LastTransitionTime.Time = claimedSince(svc, now)
		event = corev1.EventTypeWarning
	case metav1.ConditionUnknown:
		c.Message = d.text // the addresses are not Holt's
	}
	conditions := slices.Clone(svc.Status.Conditions)
	if old := meta.FindStatusCondition(conditions, lb.Condition); old != nil && old.Reason == lb.Edited {
		old.LastTransitionTime = c.LastTransitionTime // SetStatusCondition keeps the time of an unchanged status
	}
	var changed bool
	if d.status == "" {
		changed = meta.RemoveStatusCondition(&conditions, lb.Condition)
	} else {
		changed = meta.SetStatusCondition(&conditions, c)
	}
	if !changed && equality.Semantic.DeepEqual(d.ingress, svc.Status.LoadBalancer.Ingress) {
		return
	}
	next := *svc
	next.Status = corev1.ServiceStatus{LoadBalancer: corev1.LoadBalancerStatus{Ingress: d.ingress}, Conditions: conditions}
	p.UpdateStatus(services, next.DeepCopy())
	if changed && d.status != "" {
		p.Report(services, svc, event, c.Reason, c.Message)
	}
}

func ingressOf(addresses []netip.Addr, ports []corev1.PortStatus) (ingress []corev1.LoadBalancerIngress) {
	for _, a := range addresses {
		ingress = append(ingress, corev1.LoadBalancerIngress{IP: a.String(), IPMode: new(corev1.LoadBalancerIPModeVIP), Ports: ports})
	}
	return ingress
}

// statusAddresses returns the addresses in the status, including those that another program assigned.
func statusAddresses(svc *corev1.Service) (addresses []netip.Addr) {
	for _, in := range svc.Status.LoadBalancer.Ingress {
		if a, err := netip.ParseAddr(in.IP); err == nil {
			addresses = append(addresses, a)
		}
	}
	return addresses
}
