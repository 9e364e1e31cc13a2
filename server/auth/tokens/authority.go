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
	// podLifetime is the lifetime that admission requests in every pod's token volume. For the sake of clients that never
	// reload the file, such a token is valid for extendedLifetime, and its claim "warnafter" records the requested expiry.
	podLifetime      = 60*60 + 7
	extendedLifetime = 365 * 24 * 60 * 60
)

var requestKind = authenticationv1.SchemeGroupVersion.WithKind("TokenRequest")

// Authority issues tokens with the keys in the cluster's state. Use NewAuthority to create one.
type Authority struct {
	issuer string
	keys   Keys
	now    func() time.Time
}

// NewAuthority returns an Authority. issuer is an https URL, which is also the audience of the API itself. now is the
// clock.
func NewAuthority(issuer string, now func() time.Time) *Authority {
	return &Authority{issuer: issuer, now: now}
}

// Audiences returns the audiences for which the API accepts tokens.
func (a *Authority) Audiences() []string { return []string{a.issuer} }

// Issue creates a token for sa and stores it in the status of req. It looks up the bound object in v, which must be at
// least as recent as the request. All errors are Kubernetes status errors.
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
	onlyForAPI := len(req.Spec.Audiences) == 1 && req.Spec.Audiences[0] == a.issuer
	if bound.Pod != nil && lifetime == podLifetime && onlyForAPI {
		bound.WarnAfter = jwt.NewNumericDate(after(now, lifetime))
		lifetime = extendedLifetime
	}
	keys, err := a.keys.of(v)
	if err != nil {
		return apierrors.NewInternalError(err)
	}
	token, err := keys.ring.sign(claims{
		Claims: jwt.Claims{
			Issuer:    a.issuer,
			Subject:   UserName(sa.Namespace, sa.Name),
			ID:        uuid.NewString(),
			IssuedAt:  jwt.NewNumericDate(now),
			NotBefore: jwt.NewNumericDate(now),
			Expiry:    jwt.NewNumericDate(after(now, lifetime)),
		},
		Audience:   req.Spec.Audiences,
		Kubernetes: bound,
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

// complete sets the request's defaults and validates it.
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

// Legacy returns the token for a Secret of type kubernetes.io/service-account-token. As long as the keys do not change, the
// same account and Secret always get the same token.
func (a *Authority) Legacy(v fsm.View, sa *corev1.ServiceAccount, secret *corev1.Secret) (string, error) {
	keys, err := a.keys.of(v)
	if err != nil {
		return "", err
	}
	return keys.ring.sign(legacyClaims(sa, secret))
}
