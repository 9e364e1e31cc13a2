package e2e

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

// TestACleanRebootKeepsPodsAndFiles shuts a node down as systemd would, and starts it again once the cluster has lost it.
func TestACleanRebootKeepsPodsAndFiles(t *testing.T) {
	sideBySide(t, short)
	c := ownCluster(t, harness.Size{Servers: 1, Agents: 2})
	testkit.Must(t, c.NewNamespace(within(t, bound), "reboot"))
	inNamespace := func(args ...string) string {
		t.Helper()
		return kubectl(t, c, append([]string{"-n", "reboot"}, args...)...)
	}
	awaitOutput := func(want string, args ...string) {
		t.Helper()
		testkit.Must(t, harness.AwaitCommand(within(t, bound), strings.Join(args, " "), func(ctx context.Context) error {
			got, err := c.Kubectl(ctx, append([]string{"-n", "reboot"}, args...)...)
			if err == nil && strings.TrimSpace(got) != want {
				err = fmt.Errorf("got %q, want %q", got, want)
			}
			return err
		}))
	}
	inNamespace("cordon", "agent-2")
	inNamespace("apply", "-f", "testdata/reboot.yaml")
	awaitOutput("true true true true true true true", "get", "pods", "-o", "jsonpath={.items[*].status.containerStatuses[0].ready}")
	inNamespace("uncordon", "agent-2")
	withFiles := []string{"deployment/host-path", "deployment/pinned", "job/work", "statefulset/scratch"}
	for _, workload := range withFiles {
		inNamespace("exec", workload, "--", "toolbox", "write", "/data/file", "precious")
	}
	identities := []string{"get", "pods", "-l", "app!=recreate", "-o", "jsonpath={.items[*].metadata.uid} {.items[*].status.containerStatuses[0].ready}"}
	before := strings.TrimSpace(inNamespace(identities...))

	shutdown := exec.CommandContext(within(t, bound), programs.Holt, "agent", "shutdown", "--run-dir", c.Local.RunDir("agent-1"))
	if out, err := shutdown.CombinedOutput(); err != nil {
		t.Fatalf("holt agent shutdown: %v: %s", err, out)
	}
	awaitOutput("recreate web", "get", "pods", "--field-selector=spec.nodeName=agent-2,status.phase=Running", "-o", "jsonpath={.items[*].metadata.labels.app}")
	testkit.Must(t, c.Local.Kill(t.Context(), "agent-1"))
	awaitOutput("Unknown", "get", "node", "agent-1", "-o", `jsonpath={.status.conditions[?(@.type=="Ready")].status}`)
	testkit.Must(t, c.Local.Start(within(t, bound), "agent-1"))

	awaitOutput(before, identities...)
	for _, workload := range withFiles {
		awaitOutput("precious", "exec", workload, "--", "toolbox", "cat", "/data/file")
	}
	awaitOutput("NodeShutdown", "get", "pod", "bare", "-o", "jsonpath={.status.containerStatuses[0].lastState.terminated.reason}")
}
