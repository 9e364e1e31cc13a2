package e2e

import (
	"context"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

const guardedProject = `name: shop
services:
  web:
    image: holt.local/whoami:1
    command: [-log, "-fail=${FAIL}"]
    environment: {VERSION: "${VERSION}"}
    x-holt: {host: shop.test, port: 8080}
    deploy:
      replicas: 3
      update_config: {failure_action: rollback, monitor: 4s}`

// TestGuardedRollout deploys a release that passes its probe and fails every request, first without visitors and then with
// some, and then a good one.
func TestGuardedRollout(t *testing.T) {
	sideBySide(t, long)
	c := ownCluster(t, harness.Size{Servers: 1, Agents: 2})
	dir := t.TempDir()
	testkit.Must(t, os.WriteFile(filepath.Join(dir, "compose.yaml"), []byte(guardedProject), 0o600))
	var variables []string
	expect := func(succeeds bool, pattern string, args ...string) {
		t.Helper()
		cmd := exec.CommandContext(within(t, 5*bound), args[0], args[1:]...)
		cmd.Dir = dir
		cmd.Env = append(cmd.Environ(), append(variables, "KUBECONFIG="+c.Local.Kubeconfig())...)
		out, err := cmd.CombinedOutput()
		if succeeds != (err == nil) || !regexp.MustCompile(pattern).Match(out) {
			t.Fatalf("%s: %v, want %q in:\n%s", cmd, err, pattern, out)
		}
	}
	variables = []string{"VERSION=1", "FAIL=false"}
	expect(true, "is deployed", programs.Holt, "deploy", "--yes")

	variables = []string{"VERSION=2", "FAIL=true"}
	expect(false, `(?s)rejected revision 2 .*Holt's own \d+ requests to the new pod failed, against 0 of .*\| .*msg=request`, programs.Holt, "deploy", "--yes")
	expect(false, "exceeded its progress deadline", programs.Kubectl, "rollout", "status", "-n", "shop", "deployment/web")
	expect(false, `deployment/web in shop \(failed\).*rejected revision 2`, programs.Holt, "status", "--exit-code")

	// Without Holt's own requests, the restarted version has to wait for visitors.
	expect(true, "annotated", programs.Kubectl, "annotate", "-n", "shop", "deployment/web", "holt.dev/guard-requests=false")
	expect(true, "restarted", programs.Kubectl, "rollout", "restart", "-n", "shop", "deployment/web")
	expect(true, "condition met", programs.Kubectl, "wait", "-n", "shop", "deployment/web", "--for=condition=holt.dev/Guard=Unknown")
	expect(false, "timed out", programs.Kubectl, "rollout", "status", "-n", "shop", "deployment/web", "--timeout=6s")
	stop := visitShop(t, c.Agents()[0].Address)
	expect(false, "exceeded its progress deadline", programs.Kubectl, "rollout", "status", "-n", "shop", "deployment/web")

	variables = []string{"VERSION=3", "FAIL=false"}
	expect(true, "(?s)trying revision 4.*is deployed", programs.Holt, "deploy", "--yes")

	failures := stop()
	if len(failures) == 0 {
		t.Fatal("no request has reached the broken release")
	}
	lasted := failures[len(failures)-1].Sub(failures[0])
	t.Logf("%d requests failed within %s", len(failures), lasted)
	if len(failures) > 20 || lasted > 10*time.Second {
		t.Error("the guard was too slow")
	}
}

// visitShop sends ten requests a second until stop is called, which returns the times of those that failed.
func visitShop(t *testing.T, node string) (stop func() []time.Time) {
	browser := harness.BrowserAt(node, nil)
	browser.Transport.(*http.Transport).TLSClientConfig.InsecureSkipVerify = true // the site's certificate is self-signed
	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan []time.Time, 1)
	go func() {
		var failures []time.Time
		ticker := time.NewTicker(100 * time.Millisecond)
		defer ticker.Stop()
		for ; ctx.Err() == nil; <-ticker.C {
			response, err := browser.Get("https://shop.test/")
			if err == nil {
				response.Body.Close()
			}
			if err != nil || response.StatusCode != http.StatusOK {
				failures = append(failures, time.Now())
			}
		}
		result <- failures
	}()
	return func() []time.Time {
		cancel()
		return <-result
	}
}
