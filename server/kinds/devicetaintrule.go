package kinds

import (
	"time"

	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metav1validation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds/devices"
)

func deviceTaintRule() *Kind {
	gvk := resourcev1.SchemeGroupVersion.WithKind("DeviceTaintRule")
	newBody := func() fsm.Value { return &resourcev1.DeviceTaintRule{} }
	taint := resourcev1.DeviceTaint{}.SwaggerDoc()
	generation := preparer[*resourcev1.DeviceTaintRule]{
		spec:       func(r *resourcev1.DeviceTaintRule) any { return &r.Spec },
		initStatus: func(r *resourcev1.DeviceTaintRule) { r.Status = resourcev1.DeviceTaintRuleStatus{} },
		keepStatus: func(r, old *resourcev1.DeviceTaintRule) { r.Status = old.Status },
	}
	return &Kind{
		GVK:      gvk,
		Resource: "devicetaintrules", Singular: "devicetaintrule",
		RequiresResourceVersion: true,
		New:                     newBody,
		NewList:                 func() runtime.Object { return &resourcev1.DeviceTaintRuleList{} },
		Prepare: func(obj, old fsm.Value) {
			r := obj.(*resourcev1.DeviceTaintRule)
			since := obj.GetCreationTimestamp()
			if old != nil && old.(*resourcev1.DeviceTaintRule).Spec.Taint.TimeAdded != nil {
				since = *old.(*resourcev1.DeviceTaintRule).Spec.Taint.TimeAdded
			}
			devices.DefaultTaint(&r.Spec.Taint, since)
			generation.prepare(obj, old)
		},
		Validate: func(obj fsm.Value) field.ErrorList {
			spec := &obj.(*resourcev1.DeviceTaintRule).Spec
			path := field.NewPath("spec")
			errs := devices.ValidateTaintSelector(spec.DeviceSelector, path.Child("deviceSelector"))
			return append(errs, devices.ValidateTaint(spec.Taint, path.Child("taint"))...)
		},
		Subresources: map[string]Subresource{"status": statusOnlySubresource(gvk, newBody, takeTaintRuleStatus)},
		Columns: []metav1.TableColumnDefinition{
			column("Key", "string", taint["key"]), column("Value", "string", taint["value"]), column("Effect", "string", taint["effect"]),
			column("TimeAdded", "string", taint["timeAdded"]), ageColumn(),
		},
		Row: func(obj fsm.Value, now time.Time) []any {
			t := obj.(*resourcev1.DeviceTaintRule).Spec.Taint
			added := unknown
			if t.TimeAdded != nil {
				added = since(t.TimeAdded.Time, now)
			}
			return []any{t.Key, t.Value, string(t.Effect), added, age(obj, now)}
		},
	}
}

func takeTaintRuleStatus(r, body *resourcev1.DeviceTaintRule) field.ErrorList {
	r.Status = body.Status
	path := field.NewPath("status", "conditions")
	errs := metav1validation.ValidateConditions(r.Status.Conditions, path)
	if len(r.Status.Conditions) > resourcev1.DeviceTaintRuleStatusMaxConditions {
		errs = append(errs, field.TooMany(path, len(r.Status.Conditions), resourcev1.DeviceTaintRuleStatusMaxConditions))
	}
	return errs
}
