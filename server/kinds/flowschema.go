package kinds

import (
	"time"

	flowcontrolv1 "k8s.io/api/flowcontrol/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds/warnings"
)

// defaultPrecedence is the matchingPrecedence of a FlowSchema that sets none. Lower values match first.
const defaultPrecedence = 1000

func flowSchema() *Kind {
	gvk := flowcontrolv1.SchemeGroupVersion.WithKind("FlowSchema")
	newBody := func() fsm.Value { return &flowcontrolv1.FlowSchema{} }
	spec := flowcontrolv1.FlowSchemaSpec{}.SwaggerDoc()
	return &Kind{
		GVK:      gvk,
		Resource: "flowschemas", Singular: "flowschema",
		New:      newBody,
		NewList:  func() runtime.Object { return &flowcontrolv1.FlowSchemaList{} },
		Warnings: storedOnly(warnings.NoFlowControl),
		Default: func(obj fsm.Value) {
			setDefault(&obj.(*flowcontrolv1.FlowSchema).Spec.MatchingPrecedence, defaultPrecedence)
		},
		Prepare: preparer[*flowcontrolv1.FlowSchema]{
			spec:       func(s *flowcontrolv1.FlowSchema) any { return &s.Spec },
			initStatus: func(s *flowcontrolv1.FlowSchema) { s.Status = flowcontrolv1.FlowSchemaStatus{} },
			keepStatus: func(s, old *flowcontrolv1.FlowSchema) { s.Status = old.Status },
		}.prepare,
		Validate:     validateFlowSchema,
		Subresources: map[string]Subresource{"status": statusSubresource(gvk, newBody, takeFlowSchemaStatus)},
		Columns: []metav1.TableColumnDefinition{
			column("PriorityLevel", "string", flowcontrolv1.PriorityLevelConfigurationReference{}.SwaggerDoc()["name"]),
			column("MatchingPrecedence", "string", spec["matchingPrecedence"]),
			column("DistinguisherMethod", "string", spec["distinguisherMethod"]),
			ageColumn(),
			column("MissingPL", "string", "references a broken or non-existent PriorityLevelConfiguration"),
		},
		Row: flowSchemaRow,
	}
}

func flowSchemaRow(obj fsm.Value, now time.Time) []any {
	s := obj.(*flowcontrolv1.FlowSchema)
	method := none
	dangling := "?"
	if s.Spec.DistinguisherMethod != nil {
		method = string(s.Spec.DistinguisherMethod.Type)
	}
	for _, c := range s.Status.Conditions {
		if c.Type == flowcontrolv1.FlowSchemaConditionDangling {
			dangling = string(c.Status)
			break
		}
	}
	return []any{s.Spec.PriorityLevelConfiguration.Name, int64(s.Spec.MatchingPrecedence), method, age(obj, now), dangling}
}

func takeFlowSchemaStatus(s, body *flowcontrolv1.FlowSchema) field.ErrorList {
	s.Status = body.Status
	names := make([]string, len(s.Status.Conditions))
	for i, c := range s.Status.Conditions {
		names[i] = string(c.Type)
	}
	return validateConditionTypes(names)
}

// validateConditionTypes rejects empty and duplicate condition types.
func validateConditionTypes(names []string) field.ErrorList {
	path := field.NewPath("status", "conditions")
	var errs field.ErrorList
	seen := sets.New[string]()
	for i, name := range names {
		at := path.Index(i).Child("type")
		if seen.Has(name) {
			errs = append(errs, field.Duplicate(at, name))
		}
		seen.Insert(name)
		if name == "" {
			errs = append(errs, field.Required(at, ""))
		}
	}
	return errs
}
