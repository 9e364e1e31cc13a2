package kinds

import (
	"time"

	networkingv1 "k8s.io/api/networking/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
)

// maxControllerName is the maximum length of an IngressClass's controller name.
const maxControllerName = 250

func ingressClass() *Kind {
	return &Kind{
		GVK:      networkingv1.SchemeGroupVersion.WithKind("IngressClass"),
		Resource: "ingressclasses", Singular: "ingressclass",
		New:     func() fsm.Value { return &networkingv1.IngressClass{} },
		NewList: func() runtime.Object { return &networkingv1.IngressClassList{} },
		Default: func(obj fsm.Value) {
			if p := obj.(*networkingv1.IngressClass).Spec.Parameters; p != nil {
				setDefaultPointer(&p.Scope, networkingv1.IngressClassParametersReferenceScopeCluster)
			}
		},
		Prepare: preparer[*networkingv1.IngressClass]{
			spec: func(c *networkingv1.IngressClass) any { return &c.Spec },
		}.prepare,
		Validate: validateIngressClass,
		ValidateUpdate: func(obj, old fsm.Value) field.ErrorList {
			return apivalidation.ValidateImmutableField(obj.(*networkingv1.IngressClass).Spec.Controller,
				old.(*networkingv1.IngressClass).Spec.Controller, field.NewPath("spec", "controller"))
		},
		Columns: []metav1.TableColumnDefinition{
			namedColumn(),
			column("Controller", "string", "Controller that is responsible for handling this class"),
			column("Parameters", "string", "A reference to a resource with additional parameters"),
			ageColumn(),
		},
		Row: func(obj fsm.Value, now time.Time) []any {
			c := obj.(*networkingv1.IngressClass)
			parameters := none
			if p := c.Spec.Parameters; p != nil {
				parameters = p.Kind
				if p.APIGroup != nil {
					parameters += "." + *p.APIGroup
				}
				parameters += "/" + p.Name
			}
			isDefault := c.Annotations[networkingv1.AnnotationIsDefaultIngressClass] == "true"
			return []any{nameCell(obj, isDefault), c.Spec.Controller, parameters, age(obj, now)}
		},
	}
}

func validateIngressClass(obj fsm.Value) field.ErrorList {
	spec := &obj.(*networkingv1.IngressClass).Spec
	path := field.NewPath("spec")
	var errs field.ErrorList
	at := path.Child("controller")
	if len(spec.Controller) > maxControllerName {
		errs = append(errs, field.TooLong(at, "", maxControllerName))
	}
	errs = append(errs, validation.IsDomainPrefixedPath(at, spec.Controller)...)
	if spec.Parameters == nil {
		return errs
	}
	at = path.Child("parameters")
	errs = append(errs, validateLocalReference(spec.Parameters.APIGroup, spec.Parameters.Kind, spec.Parameters.Name, at)...)
	return append(errs, validateParametersScope(spec.Parameters, at)...)
}

func validateParametersScope(p *networkingv1.IngressClassParametersReference, path *field.Path) field.ErrorList {
	const (
		cluster    = networkingv1.IngressClassParametersReferenceScopeCluster
		namespaced = networkingv1.IngressClassParametersReferenceScopeNamespace
	)
	if p.Scope == nil {
		return field.ErrorList{field.Required(path.Child("scope"), "")}
	}
	at := path.Child("namespace")
	switch {
	case *p.Scope == cluster && p.Namespace != nil:
		return field.ErrorList{field.Forbidden(at, "`parameters.scope` is set to 'Cluster'")}
	case *p.Scope == namespaced && p.Namespace == nil:
		return field.ErrorList{field.Required(at, "`parameters.scope` is set to 'Namespace'")}
	case *p.Scope == namespaced:
		return invalid(at, *p.Namespace, apivalidation.ValidateNamespaceName(*p.Namespace, false))
	}
	return oneOf(path.Child("scope"), *p.Scope, cluster, namespaced)
}

// validateLocalReference checks the parts of a reference to an object of any kind.
func validateLocalReference(group *string, kind, name string, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	if group != nil {
		errs = append(errs, invalid(path.Child("apiGroup"), *group, validation.IsDNS1123Subdomain(*group))...)
	}
	errs = append(errs, requireSegment(kind, path.Child("kind"), "")...)
	return append(errs, requireSegment(name, path.Child("name"), "")...)
}
