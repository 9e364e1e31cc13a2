package server

import (
	"crypto/tls"
	"net/http"

	"github.com/holt-project/holt/internal/connlimit"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/cluster/membership"
	"github.com/holt-project/holt/server/transport/fairness"
	"github.com/holt-project/holt/server/transport/listener"
)

// certificateHolder returns the client of a new connection, if the API would accept its certificate right now.
func (m *member) certificateHolder(state tls.ConnectionState) (listener.Client, bool) {
	certificates := auth.Requests{View: m.store.View, ClusterID: m.clusterID}
	user, err := certificates.Authenticate(&http.Request{TLS: &state})
	if err != nil || user.Name == auth.Anonymous {
		return listener.Client{}, false
	}
	client := listener.Client{Owner: fairness.TenantName(user), Forwards: user.In(auth.ServersGroup)}
	if node, isNode := user.NodeName(); isNode && membership.IsAgent(state.PeerCertificates[0]) {
		client.Node = node
	}
	return client, true
}

// identifyConnections authenticates requests, and tells the port's connection limit whose connection each one arrived on.
type identifyConnections struct{ auth.Requests }

func (a identifyConnections) Authenticate(r *http.Request) (auth.User, error) {
	user, err := a.Requests.Authenticate(r)
	if err == nil && user.Name != auth.Anonymous {
		connlimit.Identify(r.Context(), fairness.TenantName(user))
	}
	return user, err
}
