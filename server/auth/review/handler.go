package review

import (
	"context"
	"strings"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/server/auth"
)

// Authorizer authorizes requests.
type Authorizer interface {
	Authorize(ctx context.Context, a auth.Attributes) (allowed bool, reason string)
}

// Rules returns a user's rules in a namespace. An error means that the list is incomplete.
type Rules interface {
	RulesFor(u auth.User, namespace string) ([]rbacv1.PolicyRule, error)
}

// Handler answers reviews.
type Handler struct {
	authz Authorizer
	rules Rules
	now   func() time.Time
}

// NewHandler returns a Handler. now is the clock.
func NewHandler(authz Authorizer, rules Rules, now func() time.Time) *Handler {
	return &Handler{authz, rules, now}
}

// Access answers whether some user may do something.
func (d *Handler) Access(ctx context.Context, r *authorizationv1.SubjectAccessReview) error {
	errs := append(validateSubject(&r.Spec), validateMeta(r.ObjectMeta, "must be empty")...)
	if err := invalid("SubjectAccessReview", errs); err != nil {
		return err
	}
	r.Status = d.decide(ctx, userOf(&r.Spec), r.Spec.ResourceAttributes, r.Spec.NonResourceAttributes)
	return nil
}

// LocalAccess is like Access, but limited to the namespace in the URL, so it can be granted for a single namespace.
func (d *Handler) LocalAccess(ctx context.Context, namespace string, r *authorizationv1.LocalSubjectAccessReview) error {
	if r.Namespace == "" {
		r.Namespace = namespace
	}
	if r.Namespace != namespace {
		return apierrors.NewBadRequest("the namespace of the provided object does not match the namespace sent on the request")
	}
	if err := invalid("LocalSubjectAccessReview", validateLocal(r)); err != nil {
		return err
	}
	r.Status = d.decide(ctx, userOf(&r.Spec), r.Spec.ResourceAttributes, nil)
	return nil
}

// OwnAccess answers whether the caller may do something.
func (d *Handler) OwnAccess(ctx context.Context, u auth.User, r *authorizationv1.SelfSubjectAccessReview) error {
	errs := append(validateAttributes(r.Spec.ResourceAttributes, r.Spec.NonResourceAttributes), validateMeta(r.ObjectMeta, "must be empty")...)
	if err := invalid("SelfSubjectAccessReview", errs); err != nil {
		return err
	}
	r.Status = d.decide(ctx, u, r.Spec.ResourceAttributes, r.Spec.NonResourceAttributes)
	return nil
}

// OwnRules lists what the caller may do in a namespace, as far as rules can express it.
func (d *Handler) OwnRules(u auth.User, r *authorizationv1.SelfSubjectRulesReview) error {
	namespace := r.Spec.Namespace
	if namespace == "" {
		return apierrors.NewBadRequest("no namespace on request")
	}
	// An error does not fail the review. The status lists the rules that were found, and has the error in EvaluationError.
	rules, err := d.rules.RulesFor(u, namespace)
	if u.Privileged() { // privileged users need no rules
		rules = append(allowEverything(), rules...)
	}
	status := rulesStatus(rules)
	var failed []string
	if err != nil {
		failed = append(failed, err.Error())
	}
	if _, isNode := u.NodeName(); isNode { // what a node may do depends on its pods
		status.Incomplete = true
		failed = append(failed, "node authorizer does not support user rule resolution")
	}
	status.EvaluationError = strings.Join(failed, ", ")
	*r = authorizationv1.SelfSubjectRulesReview{TypeMeta: r.TypeMeta, Status: status}
	return nil
}

// Self reports the caller's identity.
func (d *Handler) Self(u auth.User, r *authenticationv1.SelfSubjectReview) {
	info := authenticationv1.UserInfo{Username: u.Name, UID: u.UID, Groups: u.Groups}
	for k, values := range u.Extra {
		if info.Extra == nil {
			info.Extra = map[string]authenticationv1.ExtraValue{}
		}
		info.Extra[k] = values
	}
	*r = authenticationv1.SelfSubjectReview{
		TypeMeta:   r.TypeMeta,
		ObjectMeta: metav1.ObjectMeta{CreationTimestamp: metav1.NewTime(d.now().Truncate(time.Second))},
		Status:     authenticationv1.SelfSubjectReviewStatus{UserInfo: info},
	}
}
