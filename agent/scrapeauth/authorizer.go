package scrapeauth

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"time"

	"golang.org/x/sync/singleflight"
	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/utils/lru"

	"github.com/holt-project/holt/internal/client"
)

const (
	allowedFor    = time.Minute
	deniedFor     = 5 * time.Second
	cacheSize     = 256
	maxUnknown    = 8 // concurrent reviews of tokens that have not been allowed before
	reviewTimeout = 10 * time.Second
)

// API answers reviews.
type API interface {
	Create(ctx context.Context, r schema.GroupVersionResource, obj client.Object) error
}

// Authorizer decides for one node.
type Authorizer struct {
	api             API
	node            string
	log             *slog.Logger
	allowed, denied *lru.Cache // of decision
	reviews         singleflight.Group
	unknown         chan struct{} // a semaphore
}

type decision struct {
	denial  error
	expires time.Time
}

// New returns the Authorizer of the named node.
func New(api API, node string, log *slog.Logger) *Authorizer {
	return &Authorizer{api: api, node: node, log: log, allowed: lru.New(cacheSize), denied: lru.New(cacheSize),
		unknown: make(chan struct{}, maxUnknown)}
}

// Authorize returns nil if the token's user may get this subresource of the node, and a Kubernetes status error otherwise.
func (a *Authorizer) Authorize(ctx context.Context, token, subresource string) error {
	key := fmt.Sprintf("%s %x", subresource, sha256.Sum256([]byte(token)))
	_, err, _ := a.reviews.Do(key, func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reviewTimeout) // other requests share the result
		defer cancel()
		return nil, a.decide(ctx, key, token, subresource)
	})
	return err
}

// decide returns the cached verdict on a token, or asks the servers. If they give none, the request is rejected with status
// 503, and nothing is cached.
func (a *Authorizer) decide(ctx context.Context, key, token, subresource string) error {
	cached, known := a.allowed.Get(key)
	if !known {
		cached, _ = a.denied.Get(key)
	}
	if d, ok := cached.(decision); ok && time.Now().Before(d.expires) {
		return d.denial
	}
	if !known {
		select {
		case a.unknown <- struct{}{}:
			defer func() { <-a.unknown }()
		default:
			return apierrors.NewTooManyRequests("the node is checking too many tokens", 1)
		}
	}
	denial, err := a.review(ctx, token, subresource)
	switch {
	case err != nil:
		a.log.Debug("a token cannot be checked", "error", err)
		return apierrors.NewServiceUnavailable("the node cannot check the token, because no server answers")
	case denial == nil:
		a.allowed.Add(key, decision{nil, time.Now().Add(allowedFor)})
	default:
		a.allowed.Remove(key)
		a.denied.Add(key, decision{denial, time.Now().Add(deniedFor)})
	}
	return denial
}

// review asks the servers about a token. denial is their rejection of it, while err means that they gave no verdict.
func (a *Authorizer) review(ctx context.Context, token, subresource string) (denial, err error) {
	identity := &authenticationv1.TokenReview{Spec: authenticationv1.TokenReviewSpec{Token: token}}
	if err := a.api.Create(ctx, authenticationv1.SchemeGroupVersion.WithResource("tokenreviews"), identity); err != nil {
		return nil, err
	}
	if !identity.Status.Authenticated {
		return apierrors.NewUnauthorized("Unauthorized"), nil
	}
	user := identity.Status.User
	access := &authorizationv1.SubjectAccessReview{Spec: authorizationv1.SubjectAccessReviewSpec{
		User: user.Username, UID: user.UID, Groups: user.Groups, Extra: map[string]authorizationv1.ExtraValue{},
		ResourceAttributes: &authorizationv1.ResourceAttributes{Verb: "get", Version: "v1", Resource: "nodes", Subresource: subresource, Name: a.node},
	}}
	for key, values := range user.Extra {
		access.Spec.Extra[key] = authorizationv1.ExtraValue(values)
	}
	if err := a.api.Create(ctx, authorizationv1.SchemeGroupVersion.WithResource("subjectaccessreviews"), access); err != nil {
		return nil, err
	}
	if !access.Status.Allowed {
		return apierrors.NewForbidden(schema.GroupResource{Resource: "nodes"}, a.node,
			fmt.Errorf("user %.200q needs permission to get nodes/%s", user.Username, subresource)), nil
	}
	return nil, nil
}
