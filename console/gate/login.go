package gate

import (
	"encoding/json"
	"net/http"
	"time"

	"github.com/holt-project/holt/internal/bearer"
)

// Paths of the login endpoints.
const (
	PathOptions  = "/login/options"
	PathRedeem   = "/login/redeem"
	PathLogout   = "/login/logout"
	PathOIDC     = "/login/oidc"
	PathCallback = "/login/callback"
)

// PathLink is the API path that "holt console --link" calls to get an Invitation. The gate blocks it for browsers.
const PathLink = "/holt/v1/console/link"

// CodeLifetime is how long a one-time login link stays valid.
const CodeLifetime = 2 * time.Minute

// Size and time limits for reading a Redemption from a request body.
const (
	maxRedemption     = 16 << 10
	redemptionTimeout = 10 * time.Second
)

// Options tells the page how a user can log in.
type Options struct {
	Relay bool `json:"relay"`
	OIDC  bool `json:"oidc"`
}

// Redemption is a request to exchange a one-time code for a token. For an OIDC login, it must also include the verifier
// from the browser tab that started the login.
type Redemption struct {
	Code     string `json:"code"`
	Verifier string `json:"verifier,omitempty"`
}

// Grant is the result of a successful login. If Expires is zero, the token is valid for as long as the relay runs.
type Grant struct {
	Token   string    `json:"token"`
	Expires time.Time `json:"expires,omitzero"`
}

// Invitation is a one-time login link to the servers' console port.
type Invitation struct {
	URL string `json:"url"`
	// Fingerprint is the SHA-256 hash of the port's certificate. Warning, if set, explains why browsers will not trust
	// that certificate.
	Fingerprint string `json:"fingerprint"`
	Warning     string `json:"warning,omitempty"`
}

// Link returns the login link for a one-time code. The code goes in the URL fragment, which browsers never send to a server.
func Link(origin, code string) string { return origin + "/#code=" + code }

func (g *Gate) serveLogin(w http.ResponseWriter, r *http.Request) {
	var err error
	switch r.Method + " " + r.URL.Path {
	case "GET " + PathOptions:
		Answer(w, http.StatusOK, g.Options())
	case "POST " + PathRedeem:
		err = g.redeem(w, r)
	case "POST " + PathLogout:
		err = g.Logout(r.Context(), bearer.Token(r.Header))
		if err == nil {
			w.WriteHeader(http.StatusNoContent)
		}
	case "GET " + PathOIDC, "GET " + PathCallback:
		if g.OIDC == nil {
			err = Errorf(http.StatusNotFound, "OIDC login is not enabled for this console: run holt console to get a login link")
		} else {
			g.OIDC.ServeHTTP(w, r)
		}
	default:
		err = Errorf(http.StatusNotFound, "no login endpoint matches this method and path")
	}
	if err != nil {
		Fail(w, err)
	}
}

func (g *Gate) redeem(w http.ResponseWriter, r *http.Request) error {
	var asked Redemption
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Now().Add(redemptionTimeout)) // fails only on a closed connection
	if json.NewDecoder(http.MaxBytesReader(w, r.Body, maxRedemption)).Decode(&asked) != nil || asked.Code == "" {
		return Errorf(http.StatusBadRequest, "the request body must be a JSON object that contains the code from the login link")
	}
	_ = control.SetReadDeadline(time.Time{})
	grant, err := g.Redeem(r.Context(), asked)
	if err == nil {
		Answer(w, http.StatusOK, grant)
	}
	return err
}
