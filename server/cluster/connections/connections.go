package connections

import (
	"crypto/tls"
	"net/http"

	"github.com/holt-project/holt/internal/connlimit"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/cluster/membership"
	"github.com/holt-project/holt/server/transport/fairness"
	"github.com/holt-project/holt/server/transport/listener"
)

// IsServer reports whether a TLS peer is a server of this cluster.
func IsServer(c tls.ConnectionState) bool {
	return len(c.PeerCertificates) > 0 && auth.FromCertificate(c.PeerCertificates[0]).In(auth.ServersGroup)
}

// CertificateHolder returns the client of a new connection, if the API would accept its certificate right now.
func CertificateHolder(certificates auth.Requests, state tls.ConnectionState) (listener.Client, bool) {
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

// Authenticator authenticates requests, and tells the port's connection limit whose connection each one arrived on.
type Authenticator struct{ auth.Requests }

// Authenticate returns the user of the request.
func (a Authenticator) Authenticate(r *http.Request) (auth.User, error) {
	user, err := a.Requests.Authenticate(r)
	if err == nil && user.Name != auth.Anonymous {
		connlimit.Identify(r.Context(), fairness.TenantName(user))
	}
	return user, err
}
