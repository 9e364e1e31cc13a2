package gate

import (
	"encoding/json"
	"net/http"
	"time"

	"github.com/holt-project/holt/internal/bearer"
)

// The paths of a login.
const (
	PathOptions  = "/login/options"
	PathRedeem   = "/login/redeem"
	PathLogout   = "/login/logout"
	PathOIDC     = "/login/oidc"
	PathCallback = "/login/callback"
)

// PathLink is the path of the API at which holt console --link gets an Invitation. No browser reaches it.
const PathLink = "/holt/v1/console/link"

// CodeLifetime is how long a link works.
const CodeLifetime = 2 * time.Minute

// The bounds of a Redemption's body.
const (
	maxRedemption     = 16 << 10
	redemptionTimeout = 10 * time.Second
)

// Options tells the page how a user can log in.
type Options struct {
	Relay bool `json:"relay"`
	OIDC  bool `json:"oidc"`
}

// Redemption asks for the token of a one-time code. A code from OIDC needs the verifier of the tab that began the login.
type Redemption struct {
	Code     string `json:"code"`
	Verifier string `json:"verifier,omitempty"`
}

// Grant is a login. Without Expires it lasts as long as the relay runs.
type Grant struct {
	Token   string    `json:"token"`
	Expires time.Time `json:"expires,omitzero"`
}

// Invitation is a one-time link to the servers' port.
type Invitation struct {
	URL string `json:"url"`
	// Fingerprint is the SHA-256 of the port's certificate. Warning, unless empty, says why browsers do not trust it.
	Fingerprint string `json:"fingerprint"`
	Warning     string `json:"warning,omitempty"`
}

// Link returns the link with a code. Browsers send a fragment to no server.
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
			err = Errorf(http.StatusNotFound, "this console has no login by OIDC: use a link of holt console")
		} else {
			g.OIDC.ServeHTTP(w, r)
		}
	default:
		err = Errorf(http.StatusNotFound, "the login has no such method or path")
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
		return Errorf(http.StatusBadRequest, "the body must be a JSON object with the link's code")
	}
	_ = control.SetReadDeadline(time.Time{})
	grant, err := g.Redeem(r.Context(), asked)
	if err == nil {
		Answer(w, http.StatusOK, grant)
	}
	return err
}
