package server

import (
	"crypto/tls"
	"net/http"
	"strings"

	"github.com/holt-project/holt/internal/connlimit"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/transport/listener"
)

// certificateHolder returns the client of a new connection, if the API would accept its certificate right now.
func (m *member) certificateHolder(state tls.ConnectionState) (listener.Client, bool) {
	certificates := auth.Requests{View: m.store.View, ClusterID: m.clusterID}
	user, err := certificates.Authenticate(&http.Request{TLS: &state})
	if err != nil || user.Name == auth.Anonymous {
		return listener.Client{}, false
	}
	return listener.Client{Owner: connectionOwner(user), Forwards: user.In(auth.ServersGroup)}, true
}

// identifyConnections authenticates requests, and tells the port's connection limit whose connection each one arrived on.
type identifyConnections struct{ auth.Requests }

func (a identifyConnections) Authenticate(r *http.Request) (auth.User, error) {
	user, err := a.Requests.Authenticate(r)
	if err == nil && user.Name != auth.Anonymous {
		connlimit.Identify(r.Context(), connectionOwner(user))
	}
	return user, err
}

// connectionOwner returns the share that a user's connections count toward. The service accounts of a namespace have one
// share, because a namespace can create any number of them.
func connectionOwner(user auth.User) string {
	account, isServiceAccount := strings.CutPrefix(user.Name, auth.ServiceAccountPrefix)
	if !isServiceAccount {
		return user.Name
	}
	namespace, _, _ := strings.Cut(account, ":")
	return user.Name[:len(auth.ServiceAccountPrefix)+len(namespace)]
}
