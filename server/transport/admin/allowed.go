package admin

import (
	"net/http"

	"github.com/holt-project/holt/server/auth"
)

// Allowed reports whether the request comes from an administrator, or from a server that forwards it. A right to
// any URL is not enough, because a backup holds every Secret.
func Allowed(r *http.Request) bool {
	user, err := auth.Certificates{}.Authenticate(r)
	return err == nil && (user.In(auth.AdminGroup) || user.In(auth.ServersGroup))
}
