package port

import (
	"context"
	"net/http"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/console"
	"github.com/holt-project/holt/console/gate"
	"github.com/holt-project/holt/internal/connlimit"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/console/login"
)

// tokenCheckInterval is how long a stream may outlast its login.
const tokenCheckInterval = time.Second

func newGate(c Config, api http.Handler) *gate.Gate {
	flow := c.Issuers.CodeFlow(c.OIDC)
	if c.OIDC.ID != "" && !flow.Possible() {
		c.Log.Warn("OIDC login to the console is unavailable: add --console-oidc-client-id to the audiences of an issuer")
	}
	return &gate.Gate{
		Options: func() gate.Options { return gate.Options{OIDC: flow.Possible()} },
		Redeem:  c.Logins.Redeem,
		Logout:  c.Logins.Logout,
		OIDC:    c.Logins.OIDC(flow),
		API:     requests{c.Logins, api}.serve,
		Page:    console.Page(),
	}
}

// requests passes the requests of browsers to the API.
type requests struct {
	logins *login.Logins
	api    http.Handler
}

// serve passes a request to the API, and cancels it when its login ends. It leaves rejecting a bad token to the API, so
// that the attempt appears in the audit log. The exception is /version, for which the API checks no token.
func (q requests) serve(w http.ResponseWriter, r *http.Request, token string) {
	user, err := q.logins.User(r.Context(), token)
	apiWillReject := apierrors.IsUnauthorized(err) && !strings.HasPrefix(r.URL.Path, "/version")
	if err != nil && !apiWillReject {
		gate.Fail(w, err)
		return
	}
	// If the token is bad, err travels in the context, and the API's authenticator returns it.
	ctx, cancel := context.WithCancel(auth.FromConsole(r.Context(), user, err))
	defer cancel()
	if conn, ok := connlimit.FromContext(ctx); ok && r.Header.Get("Upgrade") != "" {
		// The relay of a shell ignores its context, so close the connection to stop it.
		stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
		defer stop()
	}
	go func() {
		defer cancel()
		for sleep.For(ctx, tokenCheckInterval) {
			// Any error cancels the request, even if it only means that the login cannot be checked right now.
			if _, err := q.logins.User(ctx, token); err != nil {
				return
			}
		}
	}()
	q.api.ServeHTTP(w, r.WithContext(ctx))
}
