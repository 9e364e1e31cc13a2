package dynamic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"

	registrationv1 "k8s.io/api/admissionregistration/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/protected"
)

// binding applies a policy to some requests.
type binding struct {
	name  string
	spec  registrationv1.ValidatingAdmissionPolicyBindingSpec
	match matcher
}

func parseBinding(obj fsm.Value) []*binding {
	b := &binding{name: obj.GetName(), spec: kinds.PolicyBinding(obj)}
	b.match = newMatcher(b.spec.MatchResources)
	b.match.anyResource = len(b.match.rules) == 0
	return []*binding{b}
}

// invocation is one policy with one binding and one parameter object.
type invocation struct {
	policy  *policy
	binding *binding
	kind    *kinds.Kind // the version that the policy's rules match
	params  fsm.Value   // may be nil
}

// invocations returns the invocations that apply, ordered by policy, binding and parameters.
func (t *attempt) invocations(ctx context.Context) ([]invocation, error) {
	var all []invocation
	for _, p := range t.policies {
		k := p.match.selects(t)
		if k == nil {
			continue
		}
		for _, b := range t.bindings {
			if b.spec.PolicyName != p.name || b.match.selects(t) == nil {
				continue
			}
			in := invocation{policy: p, binding: b, kind: k}
			// With failurePolicy Ignore, an error leaves params empty, so the binding is skipped.
			params, err := t.params(ctx, p.paramKind, b.spec.ParamRef)
			if err != nil && !p.failsOpen {
				return nil, in.deny(t.a, "failed to configure binding: "+err.Error(), metav1.StatusReasonInvalid)
			}
			for _, param := range params {
				in.params = param
				all = append(all, in)
			}
		}
	}
	return all, nil
}

// params returns the parameter objects. A policy or binding without parameters has one nil object.
func (t *attempt) params(ctx context.Context, kind *registrationv1.ParamKind, ref *registrationv1.ParamRef) ([]fsm.Value, error) {
	if kind == nil {
		return []fsm.Value{nil}, nil
	}
	gvk := schema.FromAPIVersionAndKind(kind.APIVersion, kind.Kind)
	k := t.cfg.Kinds.ByKind(gvk)
	switch {
	case k == nil:
		return nil, fmt.Errorf("failed to find resource referenced by paramKind: '%v'", gvk)
	case ref == nil:
		return []fsm.Value{nil}, nil
	case !k.Namespaced && ref.Namespace != "":
		return nil, errors.New("paramRef.namespace must not be provided for a cluster-scoped `paramKind`")
	case k.Namespaced && ref.Namespace == "" && t.a.Namespace == "":
		return nil, errors.New("cannot use namespaced paramRef in policy binding that matches cluster-scoped resources")
	}
	found := findParams(t.view, k.Key(cmp.Or(ref.Namespace, t.a.Namespace), ref.Name), ref.Selector)
	if len(found) == 0 && pointsTo(ref.ParameterNotFoundAction, registrationv1.DenyAction) {
		return nil, errors.New("no params found for policy binding with `Deny` parameterNotFoundAction")
	}
	for i, obj := range found {
		var err error
		if found[i], err = convert(ctx, obj, k.Stored(), k); err != nil {
			return nil, err
		}
	}
	return found, nil
}

// findParams never finds the cluster's keys, because a policy's message can quote its parameters.
func findParams(v fsm.View, key fsm.Key, s *metav1.LabelSelector) (found []fsm.Value) {
	if s == nil {
		if o, ok := v.Get(key); ok && !protected.Hidden(key) {
			found = append(found, o.Value)
		}
		return found
	}
	labelSelector := selector(s)
	for o := range v.List(key.Resource, key.Namespace) {
		if !protected.Hidden(o.Key) && labelSelector.Matches(labels.Set(o.Value.GetLabels())) {
			found = append(found, o.Value)
		}
	}
	return found
}

var reasonCodes = map[metav1.StatusReason]int32{
	metav1.StatusReasonInvalid:               http.StatusUnprocessableEntity,
	metav1.StatusReasonForbidden:             http.StatusForbidden,
	metav1.StatusReasonUnauthorized:          http.StatusUnauthorized,
	metav1.StatusReasonRequestEntityTooLarge: http.StatusRequestEntityTooLarge,
}

func (in invocation) String() string {
	return fmt.Sprintf("%s '%s' with binding '%s'", in.policy.kind, in.policy.name, in.binding.name)
}

func (in invocation) deny(a *admission.Attributes, message string, reason metav1.StatusReason) error {
	message = fmt.Sprintf("%s %s: %s", in, problem.TextPolicyDenied, plaintext.Truncate(message, maxDenial))
	err := apierrors.NewForbidden(a.Kind.GroupResource(), a.Name, errors.New(message))
	err.ErrStatus.Reason = reason
	err.ErrStatus.Code = reasonCodes[reason]
	err.ErrStatus.Details.Causes = []metav1.StatusCause{{Message: message}}
	return err
}
