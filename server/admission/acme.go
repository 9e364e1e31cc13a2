package admission

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/server/objects/acmestate"
)

// ACMESettings returns the step that rejects invalid settings for ACME, which would stop all renewals.
func ACMESettings() Step {
	return func(_ context.Context, a *Attributes) error {
		s, ok := a.Object.(*corev1.Secret)
		if !ok || s.Namespace != metav1.NamespaceSystem || s.DeletionTimestamp != nil {
			return nil
		}
		var err error
		switch s.Name {
		case acmestate.SettingsName:
			_, err = acmestate.ParseSettings(s.Data)
		case acmestate.DNSName:
			_, err = acmestate.ParseDNS(s.Data)
		}
		if err != nil {
			return apierrors.NewForbidden(a.Kind.GroupResource(), s.Name, err)
		}
		return nil
	}
}
