package gate

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/holt-project/holt/internal/bearer"
)

// Gate routes the requests of browsers.
type Gate struct {
	Options func() Options
	// Redeem exchanges a one-time code for a token. Logout ends a token. Their errors go through Fail.
	Redeem func(context.Context, Redemption) (Grant, error)
	Logout func(ctx context.Context, token string) error
	// OIDC serves PathOIDC and PathCallback. It may be nil.
	OIDC http.Handler
	// API must check the token, which is no longer in the request.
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
		Fail(sandboxed, Errorf(http.StatusForbidden, "the console answers only its own page; a proxy in front must keep the header Host"))
	case isPage:
		g.Page.ServeHTTP(w, r)
	case isAPI:
		g.serveAPI(sandboxed, r)
	default:
		g.serveLogin(sandboxed, r)
	}
}

// Origin is the origin at which the browser has reached the console.
func Origin(r *http.Request) string {
	if r.TLS == nil {
		return "http://" + r.Host
	}
	return "https://" + r.Host
}

// isForeign reports whether a page of another origin has caused the request. Another port is another origin.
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
			Fail(w, Errorf(http.StatusForbidden, "the console does not impersonate: run holt console with a kubeconfig of that user"))
			return
		}
		if slices.Contains(passedHeaders, name) {
			passed.Header[name] = values
		}
	}
	g.API(w, passed, token)
}
