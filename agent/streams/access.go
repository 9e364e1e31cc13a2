package streams

import (
	"errors"
	"net/http"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// tokenPaths has every path that a bearer token can open, with the subresource of nodes that it needs.
var tokenPaths = map[string]string{
	"/metrics": "metrics", "/metrics/resource": "metrics", "/metrics/cadvisor": "metrics", "/metrics/probes": "metrics",
	"/stats/summary": "stats",
}

// authorize returns the API's error for a request that is not allowed.
func authorize(cfg Config, r *http.Request) error {
	if cfg.Allow(r) {
		return nil
	}
	subresource := tokenPaths[r.URL.Path]
	if subresource == "" || cfg.AuthorizeToken == nil || r.Method != http.MethodGet && r.Method != http.MethodHead {
		return apierrors.NewForbidden(nodePath, r.URL.Path, errors.New("only the cluster's servers may ask a node; ask the API instead"))
	}
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if token = strings.TrimSpace(token); token == "" || !strings.EqualFold(scheme, "Bearer") {
		return apierrors.NewUnauthorized("send a bearer token whose user may get nodes/" + subresource)
	}
	return cfg.AuthorizeToken(r.Context(), token, subresource)
}
