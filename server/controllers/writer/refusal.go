package writer

import (
	"errors"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	resourcev1 "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/server/controllers"
)

// withRejectionEvents returns the changes plus a warning Event for each owner whose objects were rejected by admission. A
// person has to fix a problem such as a full quota, and a plan cannot see it. Only an owner's first error is reported,
// because there could be hundreds on every retry.
func (w *Writer) withRejectionEvents(changes []controllers.Change, errs []error) []controllers.Change {
	withEvents := slices.Clip(changes)
	v := w.view()
	reported := map[types.UID]bool{}
	for i, ch := range changes {
		var status apierrors.APIStatus
		reason := "FailedCreate"
		message := "Error creating: "
		if _, slice := ch.Object.(*discoveryv1.EndpointSlice); slice && ch.Verb == controllers.Update {
			reason = "FailedToUpdateEndpointSlices"
			message = "Error updating: "
		} else if ch.Verb != controllers.Create {
			continue
		}
		if _, claim := ch.Object.(*resourcev1.ResourceClaim); claim {
			reason = "FailedResourceClaimCreation"
		}
		if !errors.As(errs[i], &status) {
			continue
		}
		if owner, ok := w.controllerOf(v, ch.Object); ok && !reported[owner.Value.GetUID()] {
			reported[owner.Value.GetUID()] = true
			event := controllers.Event{Type: corev1.EventTypeWarning, Reason: reason, Message: message + errs[i].Error(), Problem: problem.Of(errs[i])}
			withEvents = append(withEvents, controllers.Change{Verb: controllers.Record, Resource: owner.Resource, Object: owner.Value, Event: event})
		}
	}
	return withEvents
}

// controllerOf returns the stored object that controls obj.
func (w *Writer) controllerOf(v fsm.View, obj fsm.Value) (*fsm.Object, bool) {
	ref := metav1.GetControllerOfNoCopy(obj)
	if ref == nil {
		return nil, false
	}
	k := w.kinds.ByKind(schema.FromAPIVersionAndKind(ref.APIVersion, ref.Kind))
	if k == nil {
		return nil, false
	}
	o, ok := v.Get(k.Key(obj.GetNamespace(), ref.Name))
	return o, ok && o.Value.GetUID() == ref.UID
}
