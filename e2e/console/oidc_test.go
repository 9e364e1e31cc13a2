package console

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/holt-project/holt/e2e/bench/peers/side"
	"github.com/holt-project/holt/e2e/console/browser"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/auth/oidc/oidctest"
)

// The server runs on loopback, where the issuer is. It has no apps and no history.
func TestSingleSignOnToAnEmptyCluster(t *testing.T) {
	programs := harness.RequirePrograms(t)
	issuer := oidctest.Start(t)
	dir := t.TempDir()
	testkit.Must(t, os.WriteFile(dir+"/ca.pem", []byte(issuer.AuthorityPEM), 0o600))
	server := side.Holt(programs.Holt, dir, 1, "--history=false", "--oidc-issuer-url", issuer.URL, "--oidc-client-id=holt",
		"--oidc-ca-file", dir+"/ca.pem", "--oidc-username-prefix=-", "--oidc-signing-algs=ES256")
	defer server.Stop()
	testkit.Must(t, server.Start(t.Context()))
	testkit.Must(t, server.Ready(t.Context()))
	run := func(program string, args ...string) string {
		out, err := exec.CommandContext(t.Context(), program, append(args, "--kubeconfig", dir+"/server-1/admin.kubeconfig")...).Output()
		testkit.Must(t, err)
		return string(out)
	}
	origin, _, _ := strings.Cut(run(programs.Holt, "console", "--link"), "/#")
	b, err := browser.Start(t.Context())
	testkit.Must(t, err)
	defer b.Close()

	s := scene{t: t, browser: b}
	tab := s.load(origin + "/sites")
	tab.Click("button", "single sign-on")
	tab.See("main", "^Sites .*ann does not have permission")
	s.axe(tab, "forbidden")
	run(programs.Kubectl, "create", "clusterrolebinding", "ann", "--clusterrole=cluster-admin", "--user=ann")
	tab.See("main", "No sites yet")
	tab.Click("nav a", "Home")
	tab.See("main", "First steps")
	s.axe(tab, "empty")
	tab.Click("nav a", "Timeline")
	tab.See("main", "History is off")
	tab.Load("/?namespace=typo")
	tab.See("h1", "typo does not exist")
	if _, err := os.Stat(dir + "/server-1/history"); !os.IsNotExist(err) {
		t.Errorf("the server has a folder of history: %v", err)
	}
}
