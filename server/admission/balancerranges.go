package admission

import (
	"context"
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/server/kinds"
)

// LoadBalancerRanges returns the step that validates the ConfigMap of load balancer address ranges.
func LoadBalancerRanges(pods []netip.Prefix) Step {
	return func(_ context.Context, a *Attributes) error {
		m, ok := a.Object.(*corev1.ConfigMap)
		if !ok || a.Operation == Delete || m.Namespace != metav1.NamespaceSystem || m.Name != loadbalancer.RangesConfigMap {
			return nil
		}
		if errs := kinds.RequireText(m); len(errs) > 0 {
			return apierrors.NewInvalid(a.Kind.GVK.GroupKind(), m.Name, errs)
		}
		ranges, err := loadbalancer.ParseRanges(m.Data)
		if err == nil {
			internal := kinds.ServiceRanges(a.View, kinds.PodRanges(a.View, pods))
			err = loadbalancer.CheckOverlap(ranges, internal)
		}
		if err == nil {
			return nil
		}
		return apierrors.NewInvalid(a.Kind.GVK.GroupKind(), m.Name,
			field.ErrorList{field.Invalid(field.NewPath("data"), field.OmitValueType{}, err.Error())})
	}
}
