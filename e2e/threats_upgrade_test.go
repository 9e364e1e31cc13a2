package e2e

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/upgrade/upgradetest"
)

// unsignedBinary uses the routes directly, as a changed holt upgrade would. Its binary is a script that leaves a file when it
// runs. Nothing restarts.
func (c *threatCluster) unsignedBinary(t *testing.T) {
	signer := upgradetest.NewSigner(t)
	other := upgradetest.NewSigner(t)
	admin := c.admin(t)
	trace := filepath.Join(t.TempDir(), "trace")
	binary := fmt.Appendf(nil, "#!/bin/sh\n: >'%s'\nexec '%s' \"$@\"\n", trace, programs.Holt)
	send := func(method, route, signature, refusal string) {
		t.Helper()
		code := http.StatusConflict
		if refusal == "" {
			code = http.StatusOK
		}
		admin.want(t, fmt.Sprintf("%s %s/holt/v1/upgrade%s?sha256=%x&size=%d&timeout=1m&signature=%s %s",
			method, c.api, route, sha256.Sum256(binary), len(binary), url.QueryEscape(signature), binary), code, refusal)
		if ran := os.Remove(trace) == nil; ran != (refusal == "") {
			t.Errorf("%s %s, %q: the binary has run: %t", method, route, refusal, ran)
		}
	}
	// The broken-off upload comes last, because its receiver may still be cleaning up when the next request arrives.
	check := func(route, holder string) {
		t.Helper()
		send(http.MethodPut, route, signer.Sign(binary), "")
		for _, method := range []string{http.MethodPost, http.MethodPut} {
			send(method, route, "", holder+" requires the key")
			send(method, route, other.Sign(binary), "is signed by the key "+other.Keys().String())
			send(method, route, signer.Sign([]byte("another binary")), "does not match its signature")
		}
		admin.await(t, "DELETE "+c.api+"/holt/v1/upgrade"+route, http.StatusOK, "")
	}

	signer.WriteKey(t, c.Local.UpgradeKeyFile(c.agent.Name))
	check("/nodes/agent-1", "this machine")

	// One server's key is enough for all machines. The requests go to another server.
	testkit.Must(t, os.Rename(c.Local.UpgradeKeyFile(c.agent.Name), c.Local.UpgradeKeyFile("server-2")))
	for _, route := range []string{"", "/servers/server-1", "/servers/server-2", "/nodes/agent-1"} {
		check(route, "server server-2")
	}
}
