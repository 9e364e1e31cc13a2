package streams

import (
	"errors"
	"net/http"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// tokenPaths lists every path that a bearer token can access, with the subresources of nodes that grant access. They match
// the kubelet's. nodes/proxy gains nothing here, because it already reaches the same paths through the API.
var tokenPaths = map[string][]string{
	"/metrics": {"metrics"}, "/metrics/resource": {"metrics"}, "/metrics/cadvisor": {"metrics"}, "/metrics/probes": {"metrics"},
	"/stats/summary": {"stats"},
	"/healthz":       {"healthz", "proxy"},
	"/configz":       {"configz", "proxy"},
	"/pods":          {"pods", "proxy"},
	"/runningpods":   {"pods", "proxy"},
}

// authorize returns the API's error for a request that is not allowed.
func authorize(cfg Config, r *http.Request) error {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	token = strings.TrimSpace(token)
	hasToken := token != "" && strings.EqualFold(scheme, "Bearer")
	isAnonymousHealthCheck := r.URL.Path == "/healthz" && !hasToken
	if cfg.Allow(r) || isAnonymousHealthCheck {
		return nil
	}
	subresources := tokenPaths[strings.TrimSuffix(r.URL.Path, "/")]
	isRead := r.Method == http.MethodGet || r.Method == http.MethodHead
	if subresources == nil || cfg.AuthorizeToken == nil || !isRead {
		reason := errors.New("only the cluster's servers may send this request to a node; use the Kubernetes API instead")
		return apierrors.NewForbidden(nodeProxyResource, r.URL.Path, reason)
	}
	if !hasToken {
		return apierrors.NewUnauthorized("send a bearer token for a user who has the \"get\" permission on nodes/" + subresources[0])
	}
	narrowestErr := cfg.AuthorizeToken(r.Context(), token, subresources[0])
	for _, wider := range subresources[1:] {
		if !apierrors.IsForbidden(narrowestErr) {
			break
		}
		if err := cfg.AuthorizeToken(r.Context(), token, wider); !apierrors.IsForbidden(err) {
			return err
		}
	}
	return narrowestErr // if denied, report the narrowest permission that would work
}
