package httpproxy

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holt-project/holt/internal/sites/routing"
)

// newSession returns the endpoint's ID, followed by the session's end if it has one. The value needs no signature,
// because a client can only choose among the endpoints of the rule.
func newSession(spec *routing.Sticky, e *endpoint) string {
	if spec.Lifetime <= 0 {
		return e.id
	}
	return e.id + "." + strconv.FormatInt(time.Now().Add(spec.Lifetime).Unix(), 10)
}

// findSession returns the backend and the endpoint of the request's session, or nil.
func findSession(r *request, rule *rule) (*backend, *endpoint) {
	const maxValues = 8 // browsers send one cookie of a name for each path
	spec := rule.spec.Sticky
	if spec == nil {
		return nil, nil
	}
	var values []string
	if spec.Header {
		values = r.in.Header.Values(spec.Name)
	} else {
		for _, c := range r.in.CookiesNamed(spec.Name) {
			values = append(values, c.Value)
		}
	}
	for _, value := range values[:min(len(values), maxValues)] {
		id, until, _ := strings.Cut(value, ".")
		end, err := strconv.ParseInt(until, 10, 64)
		expired := err != nil || end < r.start.Unix()
		if spec.Lifetime > 0 && expired {
			continue
		}
		for _, b := range rule.backends {
			if e := r.proxy.endpoints.byID(b.spec, id); e != nil {
				return b, e
			}
		}
	}
	return nil, nil
}

func sendSession(r *request, h http.Header) {
	if spec := r.route.rule.spec.Sticky; !spec.Header {
		cookie := sessionCookie(spec, r.session, r.origin.scheme == "https")
		if spec.SpareOldBrowsers && spec.SameSite == "None" && rejectsSameSiteNone(r.in.UserAgent()) {
			cookie.SameSite = 0
		}
		h.Add("Set-Cookie", cookie.String())
	} else if !isFramingHeader(http.CanonicalHeaderKey(spec.Name)) {
		h.Set(spec.Name, r.session)
	}
}

// rejectsSameSiteNone recognizes Chrome 40 to 69, iOS 12, and Safari on macOS 10.14.
func rejectsSameSiteNone(agent string) bool {
	has := func(text string) bool { return strings.Contains(agent, text) }
	return slices.ContainsFunc([]string{"Chrome/4", "Chrome/5", "Chrome/6", "iPhone OS 12", "CPU OS 12"}, has) ||
		has("Mac OS X 10_14") && has("Safari") && !has("Chrome")
}

func sessionCookie(spec *routing.Sticky, value string, secure bool) *http.Cookie {
	modes := map[string]http.SameSite{"Lax": http.SameSiteLaxMode, "Strict": http.SameSiteStrictMode, "None": http.SameSiteNoneMode}
	return &http.Cookie{
		Name: spec.Name, Value: value, Path: cmp.Or(spec.Path, "/"), Domain: spec.Domain, MaxAge: int(spec.MaxAge.Seconds()),
		HttpOnly: true, Secure: secure || spec.Secure, SameSite: modes[spec.SameSite],
	}
}
