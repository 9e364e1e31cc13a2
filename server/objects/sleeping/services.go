package sleeping

import (
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/server/kinds"
)

// Behind returns the apps that may sleep and whose pod templates the Service selects.
func Behind(v fsm.View, s *corev1.Service) []App {
	if len(s.Spec.Selector) == 0 || s.Spec.Type == corev1.ServiceTypeExternalName {
		return nil
	}
	key := slices.Min(slices.Collect(maps.Keys(s.Spec.Selector)))
	candidates := indexed(v, kinds.SelectorValue(s.Namespace, key, s.Spec.Selector[key]))
	selector := labels.SelectorFromValidatedSet(s.Spec.Selector)
	return slices.DeleteFunc(candidates, func(app App) bool { return !selector.Matches(labels.Set(app.Template.Labels)) })
}

// Services returns the Services that select the app's pod template, sorted by name.
func (a App) Services(v fsm.View) []*corev1.Service {
	return Selecting(v, a.Namespace, a.Template.Labels)
}

// Selecting returns the Services that select a pod with these labels, sorted by name.
func Selecting(v fsm.View, namespace string, set labels.Set) (services []*corev1.Service) {
	for key, value := range set {
		for o := range v.ByIndex("services", kinds.BySelector, kinds.SelectorValue(namespace, key, value)) {
			s := o.Value.(*corev1.Service)
			if s.Spec.Type != corev1.ServiceTypeExternalName && labels.SelectorFromValidatedSet(s.Spec.Selector).Matches(set) {
				services = append(services, s)
			}
		}
	}
	slices.SortFunc(services, func(a, b *corev1.Service) int { return strings.Compare(a.Name, b.Name) })
	return services
}

// MarkOf returns the mark that the EndpointSlices of a Service must have.
func MarkOf(v fsm.View, s *corev1.Service) (mark appsleep.Mark) {
	token := fnv.New64a()
	anyAsleep := false
	for _, app := range Behind(v, s) {
		phase := app.Status.Phase
		if app.IsOff() || phase == "" || phase == appsleep.CannotSleep {
			continue
		}
		mark = appsleep.MarkAwake
		if phase.HoldsClients() {
			anyAsleep = true
			fmt.Fprintln(token, app.Value.GetUID(), app.Status.Since.Unix())
		}
	}
	if anyAsleep {
		return appsleep.MarkAsleep(token.Sum64())
	}
	return mark
}

// CanHoldClients is false for a Service with the traffic policy Local. Its clients can use only the pods on their own node, so they
// could wait in vain.
func CanHoldClients(s *corev1.Service) bool {
	return s.Spec.ExternalTrafficPolicy != corev1.ServiceExternalTrafficPolicyLocal &&
		ptr.Deref(s.Spec.InternalTrafficPolicy, "") != corev1.ServiceInternalTrafficPolicyLocal
}
