package impersonation

import (
	"errors"
	"net/http"
	"net/url"
	"strings"

	authenticationv1 "k8s.io/api/authentication/v1"

	"github.com/holt-project/holt/server/auth"
)

// ErrNoUser means that a request impersonates groups, a UID or extra fields, but no user name.
var ErrNoUser = errors.New("requested groups, a UID or extra fields without impersonating a user name")

// Wanted returns the user that the headers ask to impersonate, or nil if there is none. The only error is ErrNoUser.
func Wanted(h http.Header) (*auth.User, error) {
	u := &auth.User{
		Name:   h.Get(authenticationv1.ImpersonateUserHeader),
		UID:    h.Get(authenticationv1.ImpersonateUIDHeader),
		Groups: h.Values(authenticationv1.ImpersonateGroupHeader),
	}
	for header, values := range h {
		name, ok := strings.CutPrefix(header, authenticationv1.ImpersonateUserExtraHeaderPrefix)
		if !ok || len(values) == 0 {
			continue
		}
		if u.Extra == nil {
			u.Extra = map[string][]string{}
		}
		key := unescape(strings.ToLower(name))
		u.Extra[key] = append(u.Extra[key], values...)
	}
	switch {
	case u.Name != "":
		return u, nil
	case u.UID != "", len(u.Groups) > 0, u.Extra != nil:
		return nil, ErrNoUser
	}
	return nil, nil
}

// unescape decodes a percent-encoded key. As in Kubernetes, a malformed key is kept and authorized as it is.
func unescape(key string) string {
	if plain, err := url.PathUnescape(key); err == nil {
		return plain
	}
	return key
}
