package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

// TestCommandsWithoutAQuorum leaves one of three servers running. Commands that need a leader say so quickly, and the others answer.
func TestCommandsWithoutAQuorum(t *testing.T) {
	mostlyWaiting(t)
	const (
		noLeader = "has had no leader for"
		promised = 15 * time.Second
	)
	c := ownCluster(t, harness.Size{Servers: 3})
	run := func(want, program string, args ...string) time.Duration {
		t.Helper()
		cmd := exec.CommandContext(within(t, bound), program, args...)
		cmd.Env = append(os.Environ(), "KUBECONFIG="+c.Local.Kubeconfig(), "HOME="+t.TempDir()) // kubectl has no cache of discovery
		began := time.Now()
		out, _ := cmd.CombinedOutput() // most of the commands are meant to fail
		if !strings.Contains(string(out), want) {
			t.Errorf("%s printed %q, want %q", args, out, want)
		}
		return time.Since(began)
	}
	runQuickly := func(want, program string, args ...string) {
		t.Helper()
		if took := run(want, program, args...); took > promised {
			t.Errorf("%s took %s, want at most %s", args, took, promised)
		}
	}
	backup := t.TempDir() + "/backup"
	run("objects at revision", programs.Holt, "snapshot", "save", backup)
	testkit.Must(t, c.Local.Kill(t.Context(), "server-2"))
	testkit.Must(t, c.Local.Kill(t.Context(), "server-3"))

	runQuickly("may be out of date", programs.Holt, "why", "service/kubernetes")
	run(noLeader, programs.Kubectl, "get", "pods") // the first request waits for an election
	runQuickly(noLeader, programs.Kubectl, "get", "pods")
	runQuickly(noLeader, programs.Kubectl, "create", "configmap", "refused")
	runQuickly(noLeader, programs.Kubectl, "apply", "-f", programs.Examples+"/whoami.yaml")
	runQuickly(noLeader, programs.Holt, "why", "deployment/whoami")
	runQuickly(noLeader, programs.Holt, "plan", "-f", programs.Examples+"/whoami.yaml")
	runQuickly(noLeader, programs.Holt, "console", "--link")
	runQuickly(noLeader, programs.Holt, "kubeconfig", "--user", "ada", "--role", "view", "--file", t.TempDir()+"/ada")
	// Once they are under way, these commands keep trying through an outage.
	runQuickly(noLeader, programs.Holt, "deploy", programs.Examples+"/whoami.yaml", "--yes")
	runQuickly(noLeader, programs.Holt, "push", programs.Images+"/whoami.tar")
	runQuickly(noLeader, programs.Holt, "snapshot", "restore", backup, "--yes")
	runQuickly(noLeader, programs.Holt, "rotate", "all")
	runQuickly(noLeader, programs.Holt, "upgrade", "--to", programs.Holt)
	runQuickly("server-3", programs.Holt, "status")
	runQuickly("kube-system", programs.Kubectl, "get", "--raw", "/api/v1/namespaces?resourceVersion=0")

	// A server that starts during the outage has no state, so even kubectl's discovery fails.
	testkit.Must(t, c.Local.KillProcess(t.Context(), "server-1"))
	testkit.Must(t, c.Local.Start(within(t, bound), "server-1"))
	testkit.Must(t, harness.Await(within(t, bound), "the server reports the outage", func(ctx context.Context) error {
		_, err := c.At("server-1").Fetch(ctx, "/api")
		if !strings.Contains(fmt.Sprint(err), noLeader) {
			return fmt.Errorf("it answers %v", err)
		}
		return nil
	}))
	runQuickly(noLeader, programs.Kubectl, "get", "pods")
	runQuickly("server-3", programs.Holt, "member", "list")
	runQuickly("nodes and workloads were not checked", programs.Holt, "status")

	testkit.Must(t, c.Local.Start(within(t, bound), "server-2"))
	awaitCaughtUp(t, c, "server-1") // until server-2 has started and voted, the outage goes on
	run("created", programs.Kubectl, "create", "configmap", "accepted")
}
