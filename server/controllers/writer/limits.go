package writer

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/kinds"
)

// WithLimits returns a copy of the writer whose updates of endpoints pass the step. New objects pass it in Admit.
func (w *Writer) WithLimits(limits admission.Step) *Writer {
	with := *w
	with.limits = limits
	return &with
}

// limitGrowth checks an update against the namespace's limits. Only endpoints need that, because they grow with the product
// of Services and pods. The attempt is nil for other objects. If the check fails, nothing is reserved, so the caller need
// not decide the attempt.
func (w *Writer) limitGrowth(ctx context.Context, k *kinds.Kind, old, obj fsm.Value) (*admission.Attributes, error) {
	_, slice := obj.(*discoveryv1.EndpointSlice)
	//lint:ignore SA1019 Holt still writes them
	_, endpoints := obj.(*corev1.Endpoints)
	if w.limits == nil || (!slice && !endpoints) {
		return nil, nil
	}
	a := &admission.Attributes{User: admission.ControllerManager, Operation: admission.Update, Kind: k,
		Namespace: obj.GetNamespace(), Name: obj.GetName(), Object: obj, Old: old, View: w.view()}
	return a, w.limits(ctx, a)
}
