package kinds

import (
	"fmt"
	"math"
	"time"

	flowcontrolv1 "k8s.io/api/flowcontrol/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds/warnings"
)

// Kubernetes' limits on the queues of a priority level. Shuffle sharding picks a hand of queues from a single hash, so the
// choice must fit into maxHashBits.
const (
	maxQueues   = 10_000_000
	maxHashBits = 60
)

func priorityLevel() *Kind {
	gvk := flowcontrolv1.SchemeGroupVersion.WithKind("PriorityLevelConfiguration")
	newBody := func() fsm.Value { return &flowcontrolv1.PriorityLevelConfiguration{} }
	queuing := flowcontrolv1.QueuingConfiguration{}.SwaggerDoc()
	return &Kind{
		GVK:      gvk,
		Resource: "prioritylevelconfigurations", Singular: "prioritylevelconfiguration",
		New:      newBody,
		NewList:  func() runtime.Object { return &flowcontrolv1.PriorityLevelConfigurationList{} },
		Warnings: storedOnly(warnings.NoFlowControl),
		Default:  func(obj fsm.Value) { defaultPriorityLevel(&obj.(*flowcontrolv1.PriorityLevelConfiguration).Spec) },
		Prepare: preparer[*flowcontrolv1.PriorityLevelConfiguration]{
			spec: func(l *flowcontrolv1.PriorityLevelConfiguration) any { return &l.Spec },
			initStatus: func(l *flowcontrolv1.PriorityLevelConfiguration) {
				l.Status = flowcontrolv1.PriorityLevelConfigurationStatus{}
			},
			keepStatus: func(l, old *flowcontrolv1.PriorityLevelConfiguration) { l.Status = old.Status },
		}.prepare,
		Validate:     validatePriorityLevel,
		Subresources: map[string]Subresource{"status": statusSubresource(gvk, newBody, takePriorityLevelStatus)},
		Columns: []metav1.TableColumnDefinition{
			column("Type", "string", flowcontrolv1.PriorityLevelConfigurationSpec{}.SwaggerDoc()["type"]),
			column("NominalConcurrencyShares", "string", flowcontrolv1.LimitedPriorityLevelConfiguration{}.SwaggerDoc()["nominalConcurrencyShares"]),
			column("Queues", "string", queuing["queues"]),
			column("HandSize", "string", queuing["handSize"]),
			column("QueueLengthLimit", "string", queuing["queueLengthLimit"]),
			ageColumn(),
		},
		Row: func(obj fsm.Value, now time.Time) []any {
			l := obj.(*flowcontrolv1.PriorityLevelConfiguration)
			cells := []any{string(l.Spec.Type), none, none, none, none, age(obj, now)}
			if l.Spec.Limited == nil {
				return cells
			}
			cells[1] = int64(valueOf(l.Spec.Limited.NominalConcurrencyShares))
			if q := l.Spec.Limited.LimitResponse.Queuing; q != nil {
				cells[2] = int64(q.Queues)
				cells[3] = int64(q.HandSize)
				cells[4] = int64(q.QueueLengthLimit)
			}
			return cells
		},
	}
}

func defaultPriorityLevel(spec *flowcontrolv1.PriorityLevelConfigurationSpec) {
	if spec.Exempt != nil {
		setDefaultPointer(&spec.Exempt.NominalConcurrencyShares, 0)
		setDefaultPointer(&spec.Exempt.LendablePercent, 0)
	}
	if spec.Limited == nil {
		return
	}
	setDefaultPointer(&spec.Limited.NominalConcurrencyShares, 30)
	setDefaultPointer(&spec.Limited.LendablePercent, 0)
	if q := spec.Limited.LimitResponse.Queuing; q != nil {
		setDefault(&q.HandSize, 8)
		setDefault(&q.Queues, 64)
		setDefault(&q.QueueLengthLimit, 50)
	}
}

func validatePriorityLevel(obj fsm.Value) field.ErrorList {
	l := obj.(*flowcontrolv1.PriorityLevelConfiguration)
	path := field.NewPath("spec")
	const (
		exempt  = flowcontrolv1.PriorityLevelEnablementExempt
		limited = flowcontrolv1.PriorityLevelEnablementLimited
	)
	var errs field.ErrorList
	if (l.Name == flowcontrolv1.PriorityLevelConfigurationNameExempt) != (l.Spec.Type == exempt) {
		errs = append(errs, field.Invalid(path.Child("type"), l.Spec.Type, "must be 'Exempt' if and only if `name` is 'exempt'"))
	}
	switch l.Spec.Type {
	case "":
		errs = append(errs, field.Required(path.Child("type"), ""))
	case exempt:
		if l.Spec.Limited != nil {
			errs = append(errs, field.Forbidden(path.Child("limited"), "must be nil if the type is not Limited"))
		}
		if e := l.Spec.Exempt; e != nil {
			errs = append(errs, validateShares(e.NominalConcurrencyShares, e.LendablePercent, path.Child("exempt"))...)
		}
	case limited:
		if l.Spec.Exempt != nil {
			errs = append(errs, field.Forbidden(path.Child("exempt"), "must be nil if the type is Limited"))
		}
		if l.Spec.Limited == nil {
			errs = append(errs, field.Required(path.Child("limited"), "must not be empty when type is Limited"))
		} else {
			errs = append(errs, validateLimited(l.Spec.Limited, path.Child("limited"))...)
		}
	default:
		errs = append(errs, oneOf(path.Child("type"), l.Spec.Type, exempt, limited)...)
	}
	return append(errs, validateFixedLevel(l, path)...)
}

func validateShares(shares, lendable *int32, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	if valueOf(shares) < 0 {
		errs = append(errs, field.Invalid(path.Child("nominalConcurrencyShares"), *shares, "must be a non-negative integer"))
	}
	if n := valueOf(lendable); n < 0 || n > 100 {
		errs = append(errs, field.Invalid(path.Child("lendablePercent"), n, "must be between 0 and 100, inclusive"))
	}
	return errs
}

func validateLimited(l *flowcontrolv1.LimitedPriorityLevelConfiguration, path *field.Path) field.ErrorList {
	const (
		queue  = flowcontrolv1.LimitResponseTypeQueue
		reject = flowcontrolv1.LimitResponseTypeReject
	)
	errs := validateShares(l.NominalConcurrencyShares, l.LendablePercent, path)
	if n := valueOf(l.BorrowingLimitPercent); n < 0 {
		errs = append(errs, field.Invalid(path.Child("borrowingLimitPercent"), n, "if specified, must be a non-negative integer"))
	}
	response := &l.LimitResponse
	at := path.Child("limitResponse")
	switch {
	case response.Type == "":
		return append(errs, field.Required(at.Child("type"), ""))
	case response.Type == reject && response.Queuing != nil:
		return append(errs, field.Forbidden(at.Child("queuing"), "must be nil if limited.limitResponse.type is not Limited"))
	case response.Type == queue && response.Queuing == nil:
		return append(errs, field.Required(at.Child("queuing"), "must not be empty if limited.limitResponse.type is Limited"))
	case response.Type == queue:
		return append(errs, validateQueues(response.Queuing, at.Child("queuing"))...)
	}
	return append(errs, oneOf(at.Child("type"), response.Type, queue, reject)...)
}

func validateQueues(q *flowcontrolv1.QueuingConfiguration, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	const positive = "must be positive"
	if q.QueueLengthLimit <= 0 {
		errs = append(errs, field.Invalid(path.Child("queueLengthLimit"), q.QueueLengthLimit, positive))
	}
	if q.Queues <= 0 {
		errs = append(errs, field.Invalid(path.Child("queues"), q.Queues, positive))
	} else if q.Queues > maxQueues {
		errs = append(errs, field.Invalid(path.Child("queues"), q.Queues, fmt.Sprintf("must not be greater than %d", maxQueues)))
	}
	at := path.Child("handSize")
	switch {
	case q.HandSize <= 0:
		errs = append(errs, field.Invalid(at, q.HandSize, positive))
	case q.HandSize > q.Queues:
		errs = append(errs, field.Invalid(at, q.HandSize, fmt.Sprintf("should not be greater than queues (%d)", q.Queues)))
	case math.Ceil(math.Log2(float64(q.Queues))*float64(q.HandSize)) > maxHashBits:
		errs = append(errs, field.Invalid(at, q.HandSize, fmt.Sprintf(
			"required entropy bits of deckSize %d and handSize %d should not be greater than %d", q.Queues, q.HandSize, maxHashBits)))
	}
	return errs
}

// validateFixedLevel rejects changes to the mandatory priority levels, except to spec.exempt of the exempt level.
func validateFixedLevel(l *flowcontrolv1.PriorityLevelConfiguration, path *field.Path) field.ErrorList {
	for _, fixed := range mandatoryPriorityLevels() {
		if fixed.Name != l.Name {
			continue
		}
		want := fixed.Spec
		except := ""
		if l.Name == flowcontrolv1.PriorityLevelConfigurationNameExempt {
			want.Exempt = l.Spec.Exempt
			except = " except the 'spec.exempt' field"
		}
		if !equality.Semantic.DeepEqual(want, l.Spec) {
			return field.ErrorList{field.Invalid(path, l.Spec, fmt.Sprintf("spec of '%s'%s must equal the fixed value", l.Name, except))}
		}
	}
	return nil
}

func takePriorityLevelStatus(l, body *flowcontrolv1.PriorityLevelConfiguration) field.ErrorList {
	l.Status = body.Status
	names := make([]string, len(l.Status.Conditions))
	for i, c := range l.Status.Conditions {
		names[i] = string(c.Type)
	}
	return validateConditionTypes(names)
}
