package admission

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/server/kinds"
)

// PodEncryption is the step that rejects an invalid setting for the encryption of pod traffic.
func PodEncryption(_ context.Context, a *Attributes) error {
	m, ok := a.Object.(*corev1.ConfigMap)
	if !ok || m == nil || m.Namespace != kinds.NetworkKey.Namespace || m.Name != kinds.NetworkKey.Name {
		return nil
	}
	errs := kinds.RequireText(m)
	if _, err := nodenet.ParseSetting(m.Data); err != nil {
		errs = append(errs, field.Invalid(field.NewPath("data"), field.OmitValueType{}, err.Error()))
	}
	if len(errs) > 0 {
		return apierrors.NewInvalid(a.Kind.GVK.GroupKind(), m.Name, errs)
	}
	return nil
}
