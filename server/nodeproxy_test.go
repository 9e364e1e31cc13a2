package server_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/holt-project/holt/server"
)

// A server shows its own certificate to a node's agent. A Node that names a server's port must not turn that into a client's.
func TestTheProxyOfANodeHasNoRightsAtAServer(t *testing.T) {
	t.Parallel()
	h := newKeyHunt(t, func(*server.Config) {})
	robot := h.robot(t, h.servers[0])
	target := h.servers[1]
	robot.must(t, "POST", "/api/v1/nodes", `{metadata: {name: n1}}`)
	robot.must(t, "PATCH", "/api/v1/nodes/n1/status", fmt.Sprintf(`{"status":{"addresses":[{"type":"InternalIP","address":"%s"}],
		"daemonEndpoints":{"kubeletEndpoint":{"Port":%d}}}}`, target.Bind, target.Port))
	const proxy = "/api/v1/nodes/n1/proxy"
	robot.must(t, "GET", proxy+"/version", "")
	for _, c := range []apiCaller{robot, robot.with("Connection", "X-Remote-User"),
		robot.with("Connection", "Upgrade, X-Remote-User", "Upgrade", "test")} {
		for _, path := range []string{systemSecrets + "/holt-cluster", "/holt/v1/keys/ring"} {
			if code, answer := c.try(t, "GET", proxy+path, ""); code != http.StatusForbidden {
				t.Errorf("%s with the header Connection: %s: %d %.200s", path, c.header.Get("Connection"), code, answer)
			}
		}
	}
}
