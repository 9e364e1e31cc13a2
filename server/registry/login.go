package registry

import (
	"net/http"
	"strings"

	"github.com/holt-project/holt/internal/contract/workloads/images"
)

// WithBasicLogin lets docker login and podman login send a token as the password. Other paths reach the API unchanged.
func WithBasicLogin(api http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.Path, images.Path) || takeLogin(w, r) {
			api.ServeHTTP(w, r)
		}
	})
}

// takeLogin reports whether the request has credentials. Otherwise it answers with 401, because clients log in only after that.
func takeLogin(w http.ResponseWriter, r *http.Request) bool {
	w.Header().Set("Docker-Distribution-Api-Version", "registry/2.0")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Www-Authenticate", `Basic realm="holt"`)
	if _, token, ok := r.BasicAuth(); ok {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	hasCertificate := r.TLS != nil && len(r.TLS.PeerCertificates) > 0
	if r.Header.Get("Authorization") != "" || hasCertificate {
		return true
	}
	(&call{w: w}).fail(newError(http.StatusUnauthorized, "UNAUTHORIZED", "log in with any user name, and a cluster token as the password"))
	return false
}
