package policystatus

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	registrationv1 "k8s.io/api/admissionregistration/v1"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/cel/model"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	apiservercel "k8s.io/apiserver/pkg/cel"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/kinds/expression"
)

const (
	policies = "validatingadmissionpolicies." + registrationv1.GroupName
	maxKinds = 10
	// maxWarnings bounds the bytes of all warnings, so the status can always be stored.
	maxWarnings = 128 << 10
)

// New returns the controller.
func New(registry *kinds.Registry) controllers.Controller {
	return controllers.Controller{
		Name:    "validatingadmissionpolicy-status-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{policies: controllers.Self},
		Plan: func(v fsm.View, key fsm.Key, _ time.Time) (plan controllers.Plan) {
			o, ok := v.Get(key)
			if !ok {
				return plan
			}
			if p := o.Value.(*registrationv1.ValidatingAdmissionPolicy); p.Status.ObservedGeneration < p.Generation {
				p = p.DeepCopy()
				p.Status.ObservedGeneration = p.Generation
				p.Status.TypeChecking = &registrationv1.TypeChecking{ExpressionWarnings: check(registry, &p.Spec)}
				plan.UpdateStatus(policies, p)
			}
			return plan
		},
	}
}

// check compiles the policy's expressions against each kind that it matches, and returns the errors as warnings.
func check(registry *kinds.Registry, s *registrationv1.ValidatingAdmissionPolicySpec) []registrationv1.ExpressionWarning {
	var texts []string
	var warnings []registrationv1.ExpressionWarning
	for i, validation := range s.Validations {
		path := fmt.Sprintf("spec.validations[%d].", i)
		texts = append(texts, validation.Expression, cmp.Or(validation.MessageExpression, "''"))
		warnings = append(warnings, registrationv1.ExpressionWarning{FieldRef: path + "expression"},
			registrationv1.ExpressionWarning{FieldRef: path + "messageExpression"})
	}
	scope := expression.Scope{HasParams: s.ParamKind != nil}
	if scope.HasParams {
		scope.Params = typeOf(registry.ByKind(schema.FromAPIVersionAndKind(s.ParamKind.APIVersion, s.ParamKind.Kind)))
	}
	size := 0
	for _, k := range namedKinds(registry, s.MatchConstraints.ResourceRules) {
		scope.Object = typeOf(k)
		c := expression.NewCompiler(scope)
		for _, variable := range s.Variables {
			// A variable that does not compile gets no warning of its own.
			c.Define(variable.Name, variable.Expression)
		}
		for i, text := range texts {
			if err := c.Compile(text).Err; err != nil && size < maxWarnings {
				if cause := errors.Unwrap(err); cause != nil {
					err = cause
				}
				warning := fmt.Sprintf("%v: %.4096v\n", k.GVK, err)
				warnings[i].Warning += warning
				size += len(warning)
			}
		}
	}
	return slices.DeleteFunc(warnings, func(w registrationv1.ExpressionWarning) bool { return w.Warning == "" })
}

func namedKinds(registry *kinds.Registry, rules []registrationv1.NamedRuleWithOperations) (named []*kinds.Kind) {
	for _, k := range slices.Concat(registry.Served(), registry.Custom().Served()) {
		matches := func(r registrationv1.NamedRuleWithOperations) bool {
			return slices.Contains(r.APIGroups, k.GVK.Group) && slices.Contains(r.APIVersions, k.GVK.Version) && slices.Contains(r.Resources, k.Resource)
		}
		if len(named) < maxKinds && slices.ContainsFunc(rules, matches) {
			named = append(named, k)
		}
	}
	return named
}

// typeOf returns nil, the dynamic type, for an unknown kind or schema.
func typeOf(k *kinds.Kind) *apiservercel.DeclType {
	if k == nil {
		return nil
	}
	if k.Custom == nil {
		return expression.GoType(reflect.TypeOf(k.New()))
	}
	s, err := k.Custom.Schema()
	if err != nil || s == nil {
		return nil
	}
	t := model.SchemaDeclType(s, true)
	if t != nil && t.IsObject() { // a CRD's own rules see only the name, and policies see all metadata
		t.Fields["metadata"] = apiservercel.NewDeclField("metadata", expression.GoType(reflect.TypeFor[metav1.ObjectMeta]()), false, nil, nil)
	}
	return t
}
