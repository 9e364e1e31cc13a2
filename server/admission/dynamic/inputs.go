package dynamic

import (
	"context"

	"github.com/google/cel-go/common/types"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/selection"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/cel/library"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/kinds/expression"
)

// inputs returns the inputs of expressions. Each is converted at its first use. params may be nil.
func (t *attempt) inputs(v *version, params fsm.Value) expression.Inputs {
	var paramsValue any
	return func(name string) (any, bool) {
		if name == expression.Params {
			if paramsValue == nil {
				paramsValue = celValue(params)
			}
			return paramsValue, true
		}
		value, ok := v.inputs[name]
		if !ok {
			value = t.input(v, name)
			v.inputs[name] = value
		}
		return value, value != nil
	}
}

func (t *attempt) input(v *version, name string) any {
	a := t.a
	u := &user.DefaultInfo{Name: a.User.Name, UID: a.User.UID, Groups: a.User.Groups, Extra: a.User.Extra}
	switch name {
	case expression.Object:
		return celValue(v.object)
	case expression.OldObject:
		return celValue(v.old)
	case expression.Request:
		return celValue(&v.request)
	case expression.Namespace:
		if o, ok := t.view.Get(fsm.Key{Resource: namespaces, Name: a.Namespace}); ok {
			return celValue(o.Value)
		}
		return types.NullValue
	case expression.Authorizer:
		return library.NewAuthorizerVal(u, celAuthorizer(t.cfg.Authz))
	case expression.ResourceAuthorizer:
		return library.NewResourceAuthorizerVal(u, celAuthorizer(t.cfg.Authz),
			requestResource{a.Kind.GVR(), a.Subresource, v.request.Namespace, a.Name})
	}
	return nil
}

// celValue converts obj for CEL. If that fails, it returns a CEL error value, which fails the expressions that read it.
func celValue(obj any) any {
	if obj == nil {
		return types.NullValue
	}
	content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(obj)
	if err != nil {
		return types.WrapErr(err)
	}
	return content
}

// requestResource implements library.Resource.
type requestResource struct {
	resource                     schema.GroupVersionResource
	subresource, namespace, name string
}

func (r requestResource) GetResource() schema.GroupVersionResource { return r.resource }
func (r requestResource) GetSubresource() string                   { return r.subresource }
func (r requestResource) GetNamespace() string                     { return r.namespace }
func (r requestResource) GetName() string                          { return r.name }

func celAuthorizer(authz admission.Authorizer) authorizer.AuthorizerFunc {
	return func(ctx context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
		equal := fields.Set{}
		requirements, _ := a.GetFieldSelector() // an invalid selector narrows nothing
		for _, r := range requirements {
			if r.Operator != selection.NotEquals {
				equal[r.Field] = r.Value
			}
		}
		u := a.GetUser()
		allowed, reason := authz.Authorize(ctx, auth.Attributes{
			User:            auth.User{Name: u.GetName(), UID: u.GetUID(), Groups: u.GetGroups(), Extra: u.GetExtra()},
			Verb:            a.GetVerb(),
			Namespace:       a.GetNamespace(),
			Group:           a.GetAPIGroup(),
			Version:         a.GetAPIVersion(),
			Resource:        a.GetResource(),
			Subresource:     a.GetSubresource(),
			Name:            a.GetName(),
			Fields:          equal.AsSelector().String(),
			Path:            a.GetPath(),
			ResourceRequest: a.IsResourceRequest(),
		})
		if allowed {
			return authorizer.DecisionAllow, reason, nil
		}
		return authorizer.DecisionNoOpinion, reason, nil
	}
}
