package gate

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/holt-project/holt/internal/bearer"
)

// Gate routes browser requests to the console's static files, the login endpoints or the API.
type Gate struct {
	Options func() Options
	// Redeem exchanges a one-time code for a token. Logout revokes a token. Errors from both are reported with Fail.
	Redeem func(context.Context, Redemption) (Grant, error)
	Logout func(ctx context.Context, token string) error
	// OIDC serves PathOIDC and PathCallback. It may be nil.
	OIDC http.Handler
	// API serves API requests and must verify token, which the gate has removed from the request's headers.
	API  func(w http.ResponseWriter, r *http.Request, token string)
	Page http.Handler
}

// ServeHTTP implements http.Handler.
func (g *Gate) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	root, _, _ := strings.Cut(strings.TrimLeft(r.URL.Path, "/"), "/")
	isAPI := root == "api" || root == "apis" || root == "version" || root == "holt"
	isPage := !isAPI && !strings.HasPrefix(r.URL.Path, "/login/")
	sandboxed := &sandbox{ResponseWriter: w}
	switch {
	case isForeign(r) && !(opensTab(r) && (isPage || r.URL.Path == PathCallback)):
		Fail(sandboxed, Errorf(http.StatusForbidden, "the console does not accept cross-origin requests; if it is behind a proxy, the proxy must preserve the Host header"))
	case isPage:
		g.Page.ServeHTTP(w, r)
	case isAPI:
		g.serveAPI(sandboxed, r)
	default:
		g.serveLogin(sandboxed, r)
	}
}

// Origin returns the origin that the browser used to reach the console.
func Origin(r *http.Request) string {
	if r.TLS == nil {
		return "http://" + r.Host
	}
	return "https://" + r.Host
}

// isForeign reports whether the request is cross-origin. A different port counts as a different origin.
func isForeign(r *http.Request) bool {
	origin := r.Header.Get("Origin")
	site := r.Header.Get("Sec-Fetch-Site")
	return origin != "" && !strings.EqualFold(origin, Origin(r)) || site != "" && site != "same-origin" && site != "none"
}

func opensTab(r *http.Request) bool {
	return r.Method == http.MethodGet && r.Header.Get("Sec-Fetch-Dest") == "document"
}

var passedHeaders = []string{"Accept", "Accept-Encoding", "Content-Type", "User-Agent", "Connection", "Upgrade",
	"Sec-Websocket-Key", "Sec-Websocket-Version", "Sec-Websocket-Protocol"}

func (g *Gate) serveAPI(w http.ResponseWriter, r *http.Request) {
	if err := checkPath(r.URL); err != nil {
		Fail(w, err)
		return
	}
	passed := new(*r)
	passed.Header = http.Header{}
	token := bearer.Token(r.Header)
	for name, values := range r.Header {
		if strings.HasPrefix(name, "Impersonate-") {
			Fail(w, Errorf(http.StatusForbidden, "the console does not support impersonation: to act as another user, run holt console with that user's kubeconfig"))
			return
		}
		if slices.Contains(passedHeaders, name) {
			passed.Header[name] = values
		}
	}
	g.API(w, passed, token)
}
