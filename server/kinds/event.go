package kinds

import (
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/validate/content"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holt-project/holt/fsm"
)

func event() *Kind {
	return &Kind{
		GVK:      corev1.SchemeGroupVersion.WithKind("Event"),
		Resource: "events", Singular: "event", ShortNames: []string{"ev"},
		CreateOnUpdate: true,
		Namespaced:     true,
		New:            func() fsm.Value { return &corev1.Event{} },
		NewList:        func() runtime.Object { return &corev1.EventList{} },
		Validate:       validateEvent,
		// An event is named after its object, and a role such as system:node is not a DNS name.
		ValidateName: func(name string, _ bool) []string { return content.IsPathSegmentName(name) },
		Fields:       eventFields,
		Columns:      eventColumns(),
		Row:          eventRow,
	}
}

func eventFields(obj fsm.Value) fields.Set {
	e := obj.(*corev1.Event)
	reporter := e.ReportingController
	setDefault(&reporter, e.Source.Component)
	source := e.Source.Component
	setDefault(&source, e.ReportingController)
	return fields.Set{
		"involvedObject.kind":            e.InvolvedObject.Kind,
		"involvedObject.namespace":       e.InvolvedObject.Namespace,
		"involvedObject.name":            e.InvolvedObject.Name,
		"involvedObject.uid":             string(e.InvolvedObject.UID),
		"involvedObject.apiVersion":      e.InvolvedObject.APIVersion,
		"involvedObject.resourceVersion": e.InvolvedObject.ResourceVersion,
		"involvedObject.fieldPath":       e.InvolvedObject.FieldPath,
		"reason":                         e.Reason,
		"reportingComponent":             reporter,
		"source":                         source,
		"type":                           e.Type,
	}
}

// eventColumns returns the table columns. Name is the last wide column, because an Event's name mostly repeats the name of
// its object.
func eventColumns() []metav1.TableColumnDefinition {
	doc := corev1.Event{}.SwaggerDoc()
	return []metav1.TableColumnDefinition{
		column("Last Seen", "string", doc["lastTimestamp"]),
		column("Type", "string", doc["type"]),
		column("Reason", "string", doc["reason"]),
		column("Object", "string", doc["involvedObject"]),
		wide("Subobject", "string", corev1.ObjectReference{}.SwaggerDoc()["fieldPath"]),
		wide("Source", "string", doc["source"]),
		column("Message", "string", doc["message"]),
		wide("First Seen", "string", doc["firstTimestamp"]),
		wide("Count", "string", doc["count"]),
		wide("Name", "string", metav1.ObjectMeta{}.SwaggerDoc()["name"]),
	}
}

func eventRow(obj fsm.Value, now time.Time) []any {
	e := obj.(*corev1.Event)
	first := e.FirstTimestamp.Time
	last := e.LastTimestamp.Time
	times := e.Count
	if first.IsZero() {
		first = e.EventTime.Time
	}
	if e.Series != nil {
		last = e.Series.LastObservedTime.Time
		times = e.Series.Count
	} else if last.IsZero() {
		last = first
	}
	setDefault(&times, 1)
	object := e.InvolvedObject.Name
	if e.InvolvedObject.Kind != "" {
		object = strings.ToLower(e.InvolvedObject.Kind) + "/" + object
	}
	return []any{
		since(last, now), e.Type, e.Reason, object, e.InvolvedObject.FieldPath, eventSource(e),
		strings.TrimSpace(e.Message), since(first, now), int64(times), e.Name,
	}
}

func eventSource(e *corev1.Event) string {
	component := e.Source.Component
	host := e.Source.Host
	setDefault(&component, e.ReportingController)
	setDefault(&host, e.ReportingInstance)
	if host == "" {
		return component
	}
	return fmt.Sprintf("%s, %s", component, host)
}
