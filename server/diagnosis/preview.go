package diagnosis

import (
	"fmt"
	"net"
	"sync"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/controllers/ingress"
)

// Preview examines the objects of a plan for what only the whole cluster shows: hosts and ports that are taken, and guards that
// see no requests.
type Preview struct {
	HostClaims []ingress.HostClaims
	// SiteBackends returns the Services to which the sites send HTTP requests.
	SiteBackends func(fsm.View) map[fsm.Key]bool
}

// Reviewer returns a function that adds its findings to a planned object. after is the state that the plan has led to.
func (p Preview) Reviewer(after fsm.View, may rights.May) func(*holtapi.PlannedObject) {
	sites := sync.OnceValue(func() *ingress.Examiner { return ingress.NewExaminer(after, p.HostClaims...) })
	backends := sync.OnceValue(func() map[fsm.Key]bool { return p.SiteBackends(after) })
	return func(planned *holtapi.PlannedObject) {
		kind, _ := holtapi.DiagnosedKindNamed(planned.Kind)
		stored, exists := after.Get(fsm.Key{Resource: kind.Resource, Namespace: planned.Namespace, Name: planned.Name})
		if !exists {
			return
		}
		v := visit{Examiner: &Examiner{View: after, May: may}, d: &holtapi.Diagnosis{Namespace: planned.Namespace}}
		switch o := stored.Value.(type) {
		case *corev1.Service:
			c := meta.FindStatusCondition(o.Status.Conditions, loadbalancer.Condition)
			if c != nil && c.Status == metav1.ConditionFalse && c.Reason == loadbalancer.PortInUse {
				v.addConflict(planned, c.Message, problem.RivalIn(c.Message))
			} else if planned.Action == holtapi.ActionCreate {
				planned.Reason = describeAddress(o)
			}
		case *networkingv1.Ingress:
			for _, f := range sites().Explain(o, time.Now()).Findings {
				if f.Rival != (problem.Rival{}) && !f.Partial {
					v.addConflict(planned, f.Cause, f.Rival)
				}
			}
		case *appsv1.Deployment, *appsv1.StatefulSet, *appsv1.DaemonSet:
			// Nobody has asked for the default guard, so its limits are no surprise.
			if guard.IsRequested(o.GetAnnotations()) && !guard.IsAutomatic(o.GetAnnotations()) {
				planned.Warnings = append(planned.Warnings, guardWarnings(after, o, backends)...)
			}
		}
	}
}

// describeAddress says where a load balancer listens, because two with the same port do not conflict if each has its own address.
func describeAddress(s *corev1.Service) string {
	if len(s.Status.LoadBalancer.Ingress) == 0 || len(s.Spec.Ports) == 0 {
		return ""
	}
	text := "it would listen on " + net.JoinHostPort(s.Status.LoadBalancer.Ingress[0].IP, fmt.Sprint(s.Spec.Ports[0].Port))
	if others := len(s.Status.LoadBalancer.Ingress) - 1; others > 0 {
		text += fmt.Sprintf(" and %d more", others)
	}
	return text
}

func (v visit) addConflict(planned *holtapi.PlannedObject, message string, rival problem.Rival) {
	conflict := holtapi.PlanConflict{Message: v.hideRival(message, rival)}
	if rival != (problem.Rival{}) && conflict.Message == message {
		conflict.Holder = rival.String()
	}
	planned.Conflicts = append(planned.Conflicts, conflict)
	planned.Warnings = append(planned.Warnings, conflict.Message)
}

// guardWarnings says what the guard of a workload cannot do.
func guardWarnings(view fsm.View, workload fsm.Value, backends func() map[fsm.Key]bool) (warnings []string) {
	d, isDeployment := workload.(*appsv1.Deployment)
	if !isDeployment || !guard.Applies(d) {
		return []string{"its guard cannot stop a bad release, because only a Deployment that starts a new pod beside the old ones can " +
			"compare them; you still get an alert if the release crashes or fails its requests"}
	}
	if window, valid := guard.Window(d.Annotations); !valid {
		warnings = append(warnings, fmt.Sprintf("the annotation %s is not a duration such as 90s, so the guard watches for %s", guard.Annotation, window))
	}
	for o := range view.List(services, d.Namespace) {
		if backends()[o.Key] && selects(o.Value.(*corev1.Service), d.Spec.Template.Labels) {
			return warnings
		}
	}
	return append(warnings, "its guard is blind to failed requests, because no Ingress or HTTP route leads to it; "+
		"it stops only a release that crashes or does not become ready")
}
