package admin

import (
	"bytes"
	"net/http"
	"strings"

	"github.com/holt-project/holt/internal/join"
)

// A server that does not lead responds to a forwarded request with 421. Release v0.1.0 does so only for the routes of
// members, and uses 503 for keys and restores. This file translates in both directions.

// notLeaderCode is the status that the forwarding server understands. Release v0.1.0 passes a 503 on to its client,
// which then tries the next server.
func notLeaderCode(r *http.Request) int {
	if r.Header.Get(headerForwarded) == forwardedRetries || strings.HasPrefix(r.URL.Path, join.PathMembers) {
		return http.StatusMisdirectedRequest
	}
	return http.StatusServiceUnavailable
}

// saysNotLeader recognizes the response of a server that does not lead. The two texts are those of release v0.1.0.
func saysNotLeader(code int, response []byte) bool {
	if code != http.StatusServiceUnavailable {
		return code == http.StatusMisdirectedRequest
	}
	return bytes.Contains(response, []byte("this server does not lead")) ||
		bytes.Contains(response, []byte("this server is not the leader"))
}
