package admin

import (
	"net/http"

	"github.com/holt-project/holt/server/auth"
)

// PeerServer returns the TLS peer's user name, and whether the peer has the certificate of a server.
func PeerServer(r *http.Request) (user string, ok bool) {
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
		return "", false
	}
	peer := auth.FromCertificate(r.TLS.VerifiedChains[0][0])
	return peer.Name, peer.In(auth.ServersGroup)
}
