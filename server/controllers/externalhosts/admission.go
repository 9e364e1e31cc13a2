package externalhosts

import (
	"context"
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/sites/external"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

// Admission is the admission step that keeps the record valid and prevents its deletion. Without the record, nodes allow
// all private addresses, and a recreated record would keep every host that namespaces have started using since the
// upgrade.
func Admission(_ context.Context, a *admission.Attributes) error {
	if key := sitefeed.RecordKey; a.Kind.StoredAs() != key.Resource || a.Namespace != key.Namespace || a.Name != key.Name {
		return nil
	}
	if a.Operation == admission.Delete {
		return a.Forbid(fmt.Errorf("the nodes need this ConfigMap; to remove a host, delete its line under the key %q", external.KeptKey))
	}
	c := a.Object.(*corev1.ConfigMap)
	if c.Immutable != nil && *c.Immutable {
		return a.Forbid(errors.New("the leader must be able to update this ConfigMap; remove the immutable field"))
	}
	if _, err := external.ParseRecord(c); err != nil {
		return a.Forbid(err)
	}
	return nil
}
