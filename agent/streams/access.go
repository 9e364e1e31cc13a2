package streams

import (
	"errors"
	"net/http"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// tokenPaths has every path that a bearer token can open, with the subresources of nodes of which it needs one. They are the
// kubelet's. nodes/proxy gains nothing here, because it opens the same paths through the API.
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
	if cfg.Allow(r) || r.URL.Path == "/healthz" && !hasToken {
		return nil
	}
	subresources := tokenPaths[strings.TrimSuffix(r.URL.Path, "/")]
	if subresources == nil || cfg.AuthorizeToken == nil || r.Method != http.MethodGet && r.Method != http.MethodHead {
		return apierrors.NewForbidden(nodePath, r.URL.Path, errors.New("only the cluster's servers may ask a node; ask the API instead"))
	}
	if !hasToken {
		return apierrors.NewUnauthorized("send a bearer token whose user may get nodes/" + subresources[0])
	}
	refusal := cfg.AuthorizeToken(r.Context(), token, subresources[0])
	for _, wider := range subresources[1:] {
		if !apierrors.IsForbidden(refusal) {
			break
		}
		if err := cfg.AuthorizeToken(r.Context(), token, wider); !apierrors.IsForbidden(err) {
			return err
		}
	}
	return refusal // it names the narrowest right
}
