package tokens

import (
	"fmt"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/google/uuid"
	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
)

// How long tokens live, in seconds, as in Kubernetes.
const (
	defaultLifetime = 60 * 60
	minLifetime     = 10 * 60
	maxLifetime     = 1 << 32
	// podLifetime is what admission asks for in the volume of every pod. Clients that do not read the file again get
	// extendedLifetime, with a note of when they should have.
	podLifetime      = 60*60 + 7
	extendedLifetime = 365 * 24 * 60 * 60
)

var requestKind = authenticationv1.SchemeGroupVersion.WithKind("TokenRequest")

// Authority makes tokens with the keys that the state has. The zero value is of no use: see NewAuthority.
type Authority struct {
	issuer string
	keys   Keys
	now    func() time.Time
}

// NewAuthority makes an authority with the name of the issuer, an https URL, which is also the audience of the API
// itself. now is the clock.
func NewAuthority(issuer string, now func() time.Time) *Authority {
	return &Authority{issuer: issuer, now: now}
}

// Audiences are those of the API: who presents a token for one of them is let in.
func (a *Authority) Audiences() []string { return []string{a.issuer} }

// Issue answers req, a request for a token of the account sa, with the token in its status. What is bound is looked up in
// v, which must be as new as the request. Errors are the API's own.
func (a *Authority) Issue(v fsm.View, sa *corev1.ServiceAccount, req *authenticationv1.TokenRequest) error {
	if err := a.complete(sa, req); err != nil {
		return err
	}
	now := a.now()
	req.CreationTimestamp = metav1.NewTime(now)
	bound, err := bind(v, sa, req.Spec.BoundObjectRef)
	if err != nil {
		return err
	}
	lifetime := *req.Spec.ExpirationSeconds
	if bound.Pod != nil && lifetime == podLifetime && len(req.Spec.Audiences) == 1 && req.Spec.Audiences[0] == a.issuer {
		bound.WarnAfter = jwt.NewNumericDate(after(now, lifetime))
		lifetime = extendedLifetime
	}
	keys, err := a.keys.of(v)
	if err != nil {
		return apierrors.NewInternalError(err)
	}
	token, err := keys.ring.sign(claims{
		Claims: jwt.Claims{
			Issuer: a.issuer, Subject: UserName(sa.Namespace, sa.Name), ID: uuid.NewString(),
			IssuedAt: jwt.NewNumericDate(now), NotBefore: jwt.NewNumericDate(now), Expiry: jwt.NewNumericDate(after(now, lifetime)),
		},
		Audience: req.Spec.Audiences, Kubernetes: bound,
	})
	if err != nil {
		return apierrors.NewInternalError(fmt.Errorf("failed to generate token: %w", err))
	}
	req.Status = authenticationv1.TokenRequestStatus{
		Token: token, ExpirationTimestamp: metav1.NewTime(after(now, *req.Spec.ExpirationSeconds)),
	}
	return nil
}

func after(t time.Time, seconds int64) time.Time { return t.Add(time.Duration(seconds) * time.Second) }

// complete fills in what the request leaves out, and refuses one that cannot be.
func (a *Authority) complete(sa *corev1.ServiceAccount, req *authenticationv1.TokenRequest) error {
	mismatch := func(name, value, what string) error {
		return apierrors.NewInvalid(requestKind.GroupKind(), sa.Name, field.ErrorList{field.Invalid(field.NewPath("metadata", name),
			value, "must match the service account "+what+" if specified")})
	}
	switch {
	case req.Name != "" && req.Name != sa.Name:
		return mismatch("name", req.Name, "name")
	case req.Namespace != "" && req.Namespace != sa.Namespace:
		return mismatch("namespace", req.Namespace, "namespace")
	case req.UID != "" && req.UID != sa.UID:
		return apierrors.NewConflict(schema.GroupResource{Group: requestKind.Group, Resource: requestKind.Kind}, sa.Name,
			fmt.Errorf("the UID in the token request (%s) does not match the UID of the service account (%s)", req.UID, sa.UID))
	}
	req.Name = sa.Name
	req.Namespace = sa.Namespace
	req.UID = sa.UID
	if len(req.Spec.Audiences) == 0 {
		req.Spec.Audiences = a.Audiences()
	}
	if req.Spec.ExpirationSeconds == nil {
		hour := int64(defaultLifetime)
		req.Spec.ExpirationSeconds = &hour
	}
	if errs := validate(req); len(errs) > 0 {
		return apierrors.NewInvalid(requestKind.GroupKind(), "", errs)
	}
	return nil
}

func validate(req *authenticationv1.TokenRequest) field.ErrorList {
	var errs field.ErrorList
	at := field.NewPath("spec", "expirationSeconds")
	switch seconds := *req.Spec.ExpirationSeconds; {
	case seconds < minLifetime:
		errs = append(errs, field.Invalid(at, seconds, "may not specify a duration less than 10 minutes"))
	case seconds > maxLifetime:
		errs = append(errs, field.Invalid(at, seconds, "may not specify a duration larger than 2^32 seconds"))
	}
	return errs
}

// Legacy makes the token of a Secret of the type kubernetes.io/service-account-token. The same account and Secret always
// get the same token while the keys stay.
func (a *Authority) Legacy(v fsm.View, sa *corev1.ServiceAccount, secret *corev1.Secret) (string, error) {
	keys, err := a.keys.of(v)
	if err != nil {
		return "", err
	}
	return keys.ring.sign(legacyClaims(sa, secret))
}
