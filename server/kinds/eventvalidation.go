package kinds

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
)

// Kubernetes' limits on the texts of an event, in bytes.
const (
	maxEventFieldLength = 128
	maxEventNote        = 1024
)

// validateEvent requires an Event to be in the namespace of its object. Events about cluster-scoped objects belong in the
// default namespace.
func validateEvent(obj fsm.Value) field.ErrorList {
	return validateAnyEvent(obj.(*corev1.Event), "reportingComponent")
}

// validateAnyEvent validates an Event of either API group. controller is that group's name for the reporting controller
// field.
func validateAnyEvent(e *corev1.Event, controller string) field.ErrorList {
	namespaceMismatch := field.ErrorList{field.Invalid(field.NewPath("involvedObject", "namespace"), e.InvolvedObject.Namespace,
		"does not match event.namespace")}
	objectNamespace := e.InvolvedObject.Namespace
	if e.EventTime.IsZero() { // an event of the older form
		clusterScopedOutsideDefault := objectNamespace == "" && e.Namespace != "" && e.Namespace != metav1.NamespaceDefault
		inOtherNamespace := objectNamespace != "" && objectNamespace != e.Namespace
		if clusterScopedOutsideDefault || inOtherNamespace {
			return namespaceMismatch
		}
		return nil
	}
	var errs field.ErrorList
	if objectNamespace == "" && e.Namespace != metav1.NamespaceDefault && e.Namespace != metav1.NamespaceSystem {
		errs = namespaceMismatch
	}
	if e.ReportingController == "" {
		errs = append(errs, field.Required(field.NewPath(controller), ""))
	}
	errs = append(errs, invalid(field.NewPath(controller), e.ReportingController, qualifiedName(e.ReportingController))...)
	errs = append(errs, validateEventField(e.ReportingInstance, "reportingInstance")...)
	errs = append(errs, validateEventField(e.Action, "action")...)
	errs = append(errs, validateEventField(e.Reason, "reason")...)
	if len(e.Message) > maxEventNote {
		errs = append(errs, tooLongFor("message", maxEventNote))
	}
	return errs
}

func validateEventField(value, name string) field.ErrorList {
	switch {
	case value == "":
		return field.ErrorList{field.Required(field.NewPath(name), "")}
	case len(value) > maxEventFieldLength:
		return field.ErrorList{tooLongFor(name, maxEventFieldLength)}
	}
	return nil
}

func tooLongFor(name string, limit int) *field.Error {
	return field.Invalid(field.NewPath(name), "", fmt.Sprintf("can have at most %v characters", limit))
}

// validateNewEvent applies the stricter rules of events.k8s.io, which uses a series instead of the deprecated count,
// source and timestamps.
func validateNewEvent(e *corev1.Event) field.ErrorList {
	errs := validateEventSeries(e.Series)
	if e.EventTime.IsZero() {
		errs = append(errs, field.Required(field.NewPath("eventTime"), ""))
	}
	if e.Type != corev1.EventTypeNormal && e.Type != corev1.EventTypeWarning {
		errs = append(errs, field.Invalid(field.NewPath("type"), "", fmt.Sprintf("has invalid value: %v", e.Type)))
	}
	for _, old := range []struct {
		name string
		set  bool
	}{
		{"firstTimestamp", !e.FirstTimestamp.IsZero()}, {"lastTimestamp", !e.LastTimestamp.IsZero()},
		{"count", e.Count != 0}, {"source", e.Source != corev1.EventSource{}},
	} {
		if old.set {
			errs = append(errs, field.Invalid(field.NewPath(old.name), "", "needs to be unset"))
		}
	}
	return errs
}

func validateEventSeries(s *corev1.EventSeries) field.ErrorList {
	if s == nil {
		return nil
	}
	var errs field.ErrorList
	if s.Count < 2 {
		errs = append(errs, field.Invalid(field.NewPath("series.count"), "", "should be at least 2"))
	}
	if s.LastObservedTime.IsZero() {
		errs = append(errs, field.Required(field.NewPath("series.lastObservedTime"), ""))
	}
	return errs
}

// validateEventUpdate allows only the series of an events.k8s.io Event to change.
func validateEventUpdate(e, old *corev1.Event) field.ErrorList {
	var errs field.ErrorList
	if !equality.Semantic.DeepEqual(e.Series, old.Series) {
		errs = validateEventSeries(e.Series)
	}
	for _, f := range []struct {
		name               string
		newValue, oldValue any
	}{
		{"involvedObject", e.InvolvedObject, old.InvolvedObject}, {"reason", e.Reason, old.Reason},
		{"message", e.Message, old.Message}, {"source", e.Source, old.Source},
		{"firstTimestamp", e.FirstTimestamp, old.FirstTimestamp}, {"lastTimestamp", e.LastTimestamp, old.LastTimestamp},
		{"count", e.Count, old.Count}, {"type", e.Type, old.Type}, {"eventTime", e.EventTime, old.EventTime},
		{"action", e.Action, old.Action}, {"related", e.Related, old.Related},
		{"reportingController", e.ReportingController, old.ReportingController},
		{"reportingInstance", e.ReportingInstance, old.ReportingInstance},
	} {
		errs = append(errs, apivalidation.ValidateImmutableField(f.newValue, f.oldValue, field.NewPath(f.name))...)
	}
	return errs
}
