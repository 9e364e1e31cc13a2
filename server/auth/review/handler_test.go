package review_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/review"
)

// recorder allows get, and remembers what it was asked.
type recorder struct{ asked auth.Attributes }

func (r *recorder) Authorize(_ context.Context, a auth.Attributes) (bool, string) {
	r.asked = a
	return a.Verb == "get", "because"
}

type rules struct{ err error }

func (r rules) RulesFor(auth.User, string) ([]rbacv1.PolicyRule, error) {
	return []rbacv1.PolicyRule{{Verbs: []string{"get"}, APIGroups: []string{""}, Resources: []string{"pods"}},
		{Verbs: []string{"get"}, NonResourceURLs: []string{"/x"}}}, r.err
}

var noon = time.Date(2030, 1, 1, 12, 0, 0, 5, time.UTC)

func newHandler(err error) (*review.Handler, *recorder) {
	r := &recorder{}
	return review.NewHandler(r, rules{err}, func() time.Time { return noon }), r
}

func TestAccess(t *testing.T) {
	d, asked := newHandler(nil)
	r := &authorizationv1.SubjectAccessReview{Spec: authorizationv1.SubjectAccessReviewSpec{
		User: "bob", UID: "1", Groups: []string{"g"}, Extra: map[string]authorizationv1.ExtraValue{"k": {"v"}},
		ResourceAttributes: &authorizationv1.ResourceAttributes{Verb: "get", Group: "apps", Resource: "deployments",
			Subresource: "scale", Namespace: "a", Name: "web"},
	}}
	if err := d.Access(context.Background(), r); err != nil {
		t.Fatal(err)
	}
	want := auth.Attributes{User: auth.User{Name: "bob", UID: "1", Groups: []string{"g"}, Extra: map[string][]string{"k": {"v"}}},
		Verb: "get", Group: "apps", Version: "*", Resource: "deployments", Subresource: "scale", Namespace: "a", Name: "web", ResourceRequest: true}
	if diff := cmp.Diff(want, asked.asked); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff(authorizationv1.SubjectAccessReviewStatus{Allowed: true, Reason: "because"}, r.Status); diff != "" {
		t.Error(diff)
	}
	own := &authorizationv1.SelfSubjectAccessReview{Spec: authorizationv1.SelfSubjectAccessReviewSpec{
		NonResourceAttributes: &authorizationv1.NonResourceAttributes{Verb: "post", Path: "/x"}}}
	if err := d.OwnAccess(context.Background(), auth.User{Name: "ann"}, own); err != nil || own.Status.Allowed {
		t.Error(err, own.Status)
	}
	if diff := cmp.Diff(auth.Attributes{User: auth.User{Name: "ann"}, Verb: "post", Path: "/x"}, asked.asked); diff != "" {
		t.Error(diff)
	}
}

func TestSelectors(t *testing.T) {
	requirement := func(op metav1.FieldSelectorOperator, values ...string) metav1.FieldSelectorRequirement {
		return metav1.FieldSelectorRequirement{Key: "spec.nodeName", Operator: op, Values: values}
	}
	many := func(all ...metav1.FieldSelectorRequirement) *authorizationv1.FieldSelectorAttributes {
		return &authorizationv1.FieldSelectorAttributes{Requirements: all}
	}
	for _, c := range []struct {
		name          string
		fields        *authorizationv1.FieldSelectorAttributes
		labels        *authorizationv1.LabelSelectorAttributes
		want, problem string
	}{
		{"text", &authorizationv1.FieldSelectorAttributes{RawSelector: "spec.nodeName=n1"}, nil, "spec.nodeName=n1", ""},
		{"bad text", &authorizationv1.FieldSelectorAttributes{RawSelector: "spec.nodeName"}, nil, "",
			"spec.resourceAttributes.fieldSelector ignored due to parse error"},
		{"requirement", many(requirement("In", "n1")), nil, "spec.nodeName=n1", ""},
		{"requirements", many(requirement("In", "n1"), requirement("NotIn", "n2"), requirement("Exists")), nil, "spec.nodeName=n1,spec.nodeName!=n2",
			"spec.resourceAttributes.fieldSelector partially ignored due to parse error"},
		{"labels", nil, &authorizationv1.LabelSelectorAttributes{RawSelector: "a in ("}, "",
			"spec.resourceAttributes.labelSelector ignored due to parse error"},
		{"some labels", nil, &authorizationv1.LabelSelectorAttributes{Requirements: []metav1.LabelSelectorRequirement{
			{Key: "a", Operator: "Exists"}, {Key: "b", Operator: "Odd"}}}, "",
			"spec.resourceAttributes.labelSelector partially ignored due to parse error"},
	} {
		t.Run(c.name, func(t *testing.T) {
			d, asked := newHandler(nil)
			r := &authorizationv1.SelfSubjectAccessReview{Spec: authorizationv1.SelfSubjectAccessReviewSpec{
				ResourceAttributes: &authorizationv1.ResourceAttributes{Verb: "list", Resource: "pods", FieldSelector: c.fields, LabelSelector: c.labels}}}
			if err := d.OwnAccess(context.Background(), auth.User{}, r); err != nil {
				t.Fatal(err)
			}
			if asked.asked.Fields != c.want || r.Status.EvaluationError != c.problem {
				t.Errorf("%q, %q", asked.asked.Fields, r.Status.EvaluationError)
			}
		})
	}
}

func TestRefusals(t *testing.T) {
	ctx := context.Background()
	d, _ := newHandler(nil)
	path := &authorizationv1.NonResourceAttributes{Verb: "get", Path: "/x"}
	pods := &authorizationv1.ResourceAttributes{Verb: "get", Resource: "pods", Namespace: "b"}
	for want, err := range map[string]error{
		`spec: Invalid value: null: exactly one of nonResourceAttributes or resourceAttributes must be specified, spec.user: Invalid value: "": at least one of user or group must be specified`: d.Access(ctx,
			&authorizationv1.SubjectAccessReview{}),
		`metadata: Invalid value: {"name":"x"}: must be empty`: d.OwnAccess(ctx, auth.User{}, &authorizationv1.SelfSubjectAccessReview{
			ObjectMeta: metav1.ObjectMeta{Name: "x"}, Spec: authorizationv1.SelfSubjectAccessReviewSpec{NonResourceAttributes: path}}),
		`spec.resourceAttributes.namespace: Invalid value: "b": must match metadata.namespace`: d.LocalAccess(ctx, "a",
			&authorizationv1.LocalSubjectAccessReview{Spec: authorizationv1.SubjectAccessReviewSpec{User: "u", ResourceAttributes: pods}}),
		`spec.nonResourceAttributes: Invalid value: {"path":"/x","verb":"get"}: disallowed on this kind of request`: d.LocalAccess(ctx, "a",
			&authorizationv1.LocalSubjectAccessReview{Spec: authorizationv1.SubjectAccessReviewSpec{User: "u", NonResourceAttributes: path}}),
		`spec.resourceAttributes.fieldSelector.requirements: Required value: when spec.resourceAttributes.fieldSelector is specified, requirements or rawSelector is required`: d.OwnAccess(ctx,
			auth.User{}, &authorizationv1.SelfSubjectAccessReview{Spec: authorizationv1.SelfSubjectAccessReviewSpec{
				ResourceAttributes: &authorizationv1.ResourceAttributes{FieldSelector: &authorizationv1.FieldSelectorAttributes{}}}}),
	} {
		if !apierrors.IsInvalid(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
	if err := d.LocalAccess(ctx, "a", &authorizationv1.LocalSubjectAccessReview{ObjectMeta: metav1.ObjectMeta{Namespace: "b"}}); !apierrors.IsBadRequest(err) {
		t.Error(err)
	}
	if err := d.OwnRules(auth.User{}, &authorizationv1.SelfSubjectRulesReview{}); !apierrors.IsBadRequest(err) {
		t.Error(err)
	}
}

func TestOwnRules(t *testing.T) {
	for _, c := range []struct {
		name       string
		user       auth.User
		err        error
		resources  int
		incomplete bool
		problem    string
	}{
		{"user", auth.User{Name: "bob"}, nil, 1, false, ""},
		{"dangling", auth.User{Name: "bob"}, errors.New("not found"), 1, false, "not found"},
		{"admin", auth.User{Name: "root", Groups: []string{auth.AdminGroup}}, nil, 2, false, ""},
		{"node", auth.User{Name: "system:node:n1", Groups: []string{auth.NodesGroup}}, nil, 1, true, "node authorizer does not support user rule resolution"},
	} {
		t.Run(c.name, func(t *testing.T) {
			d, _ := newHandler(c.err)
			r := &authorizationv1.SelfSubjectRulesReview{Spec: authorizationv1.SelfSubjectRulesReviewSpec{Namespace: "a"}}
			if err := d.OwnRules(c.user, r); err != nil {
				t.Fatal(err)
			}
			s := r.Status
			if len(s.ResourceRules) != c.resources || len(s.NonResourceRules) != c.resources || s.Incomplete != c.incomplete || s.EvaluationError != c.problem {
				t.Errorf("%+v", s)
			}
		})
	}
}

func TestSelf(t *testing.T) {
	d, _ := newHandler(nil)
	r := &authenticationv1.SelfSubjectReview{}
	d.Self(auth.User{Name: "bob", UID: "1", Groups: []string{"g"}, Extra: map[string][]string{"k": {"v"}}}, r)
	want := authenticationv1.UserInfo{Username: "bob", UID: "1", Groups: []string{"g"}, Extra: map[string]authenticationv1.ExtraValue{"k": {"v"}}}
	if diff := cmp.Diff(want, r.Status.UserInfo); diff != "" || !r.CreationTimestamp.Time.Equal(noon.Truncate(time.Second)) {
		t.Error(diff, r.CreationTimestamp)
	}
}
