package forward

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/holt-project/holt/server/auth"
)

// The headers that name the caller. Those that begin with X-Remote- are the ones of Kubernetes' front proxy.
const (
	// HeaderUser is the user's name. Every request that is made on a user's behalf has it.
	HeaderUser   = "X-Remote-User"
	headerUID    = "X-Remote-Uid"
	headerGroup  = "X-Remote-Group"
	headerExtra  = "X-Remote-Extra-"
	headerPrefix = "X-Remote-"
	// headerTrusted is the user's field Trusted, as "true" or "false".
	headerTrusted = "X-Holt-Trusted"
	// headerImpersonator is escaped like a path, because a name may contain characters that a header cannot.
	headerImpersonator = "X-Holt-Impersonator"
)

// Caller is the one on whose behalf a request is made.
type Caller struct {
	User auth.User
	// Impersonator is the name of the request's sender if the request runs as another user.
	Impersonator string
}

// CallerOf returns the caller that a forwarding server has named. The request's TLS peer must be a server of the cluster,
// because any client can send these headers.
func CallerOf(h http.Header) Caller {
	user := auth.User{Name: h.Get(HeaderUser), UID: h.Get(headerUID), Groups: h.Values(headerGroup)}
	user.Trusted = user.Privileged() && h.Get(headerTrusted) == "true"
	for header, values := range h {
		name, isExtra := strings.CutPrefix(header, headerExtra)
		if !isExtra {
			continue
		}
		// Servers escape these names when they forward a request, so a malformed one is simply skipped.
		key, err := url.PathUnescape(strings.ToLower(name))
		if err != nil {
			continue
		}
		if user.Extra == nil {
			user.Extra = map[string][]string{}
		}
		user.Extra[key] = values
	}
	impersonator, _ := url.PathUnescape(h.Get(headerImpersonator)) // a server has escaped it
	return Caller{User: user, Impersonator: impersonator}
}

func (c Caller) setHeaders(h http.Header) {
	SetUser(h, c.User)
	h.Set(headerTrusted, strconv.FormatBool(c.User.Trusted))
	if c.Impersonator != "" {
		h.Set(headerImpersonator, url.PathEscape(c.Impersonator))
	}
}

// SetUser names the user as Kubernetes' front proxy does, and removes any user that the headers named before.
func SetUser(h http.Header, user auth.User) {
	for header := range h {
		if strings.HasPrefix(header, headerPrefix) {
			h.Del(header)
		}
	}
	h.Set(HeaderUser, user.Name)
	if user.UID != "" {
		h.Set(headerUID, user.UID)
	}
	for _, group := range user.Groups {
		h.Add(headerGroup, group)
	}
	for key, values := range user.Extra {
		for _, value := range values {
			h.Add(headerExtra+url.PathEscape(key), value)
		}
	}
}
