package e2e

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

// TestOutagesEvictNothing has real outages of the table in docs/operate/outages.md.
func TestOutagesEvictNothing(t *testing.T) {
	mostlyWaiting(t)
	c := ownCluster(t, harness.Size{Servers: 1, Agents: 2})
	whoamiIn(t, c, "outage", 4)
	kubectl(t, c, "apply", "-n", "outage", "-f", "testdata/outage.yaml")
	get := func(what, path string) string {
		return kubectl(t, c, "get", "-n", "outage", what, "-o", "jsonpath="+path)
	}
	const identities = "jsonpath={.items[*].metadata['uid','deletionTimestamp']} {.items[*].status.containerStatuses[*].containerID}"
	pods := func(selector string) string {
		testkit.Must(t, harness.AwaitCommand(within(t, bound), "no node has a taint", func(ctx context.Context) error {
			taints, err := c.Kubectl(ctx, "get", "nodes", "-o", "jsonpath={.items[*].spec.taints}")
			if strings.TrimSpace(taints) != "" {
				return errors.New(taints)
			}
			return err
		}))
		kubectl(t, c, "wait", "-n", "outage", "pods", "-l", selector, "--for=condition=Ready", "--timeout=60s")
		return kubectl(t, c, "get", "-n", "outage", "pods", "-l", selector, "-o", identities)
	}
	for _, set := range []string{"database", "fenced"} {
		kubectl(t, c, "rollout", "status", "-n", "outage", "statefulset/"+set, "--timeout=60s")
	}
	kubectl(t, c, "wait", "node/"+get("pod/fenced-0", "{.spec.nodeName}"), `--for=jsonpath={.metadata.annotations.holt\.dev/witnesses}`, "--timeout=60s")
	originals := pods("app=whoami")
	for _, o := range []struct {
		begin, end func(context.Context, string) error
		hosts      []string
		unharmed   string
	}{
		{c.Local.Cut, c.Local.Heal, []string{"server-1"}, "app"},
		{c.Local.Pause, c.Local.Resume, []string{"agent-1", "agent-2"}, "app!=fenced"},
		{c.Local.Cut, c.Local.Heal, []string{get("pod/database-0", "{.spec.nodeName}")}, "app in (database,bare)"},
	} {
		before := pods(o.unharmed)
		for _, host := range o.hosts {
			testkit.Must(t, o.begin(t.Context(), host))
		}
		time.Sleep(20 * time.Second) // the outage
		for _, host := range o.hosts {
			testkit.Must(t, o.end(t.Context(), host))
		}
		if after := pods(o.unharmed); after != before {
			t.Fatalf("pods after the outage of %v:\n%s\nbefore:\n%s", o.hosts, after, before)
		}
	}
	events := kubectl(t, c, "get", "events", "-n", "outage", "--field-selector=reason=SuccessfulCreate")
	if !strings.Contains(events, "as a stand-in") {
		t.Errorf("no stand-in was created:\n%s", events)
	}
	testkit.Must(t, harness.AwaitCommand(within(t, bound), "only the originals are left", func(ctx context.Context) error {
		left, err := c.Kubectl(ctx, "get", "-n", "outage", "pods", "-l", "app=whoami", "-o", identities)
		if err == nil && strings.TrimSpace(left) != strings.TrimSpace(originals) {
			err = fmt.Errorf("got %s, want %s", left, originals)
		}
		return err
	}))
	// The status of a killed container may come late.
	if restarts := get("pod/database-0", "{.status.containerStatuses[0].restartCount}"); restarts != "0" {
		t.Errorf("the database has %s restarts", restarts)
	}
}

// TestThreeMachines runs three hosts that are server and agent both. Their kubeconfig names the virtual IP.
func TestThreeMachines(t *testing.T) {
	sideBySide(t, medium)
	c := ownCluster(t, harness.Size{Servers: 3, Combined: true})
	awaitHolder(t, c, "")
	port := whoamiIn(t, c, "three", 3)
	printed := func(pattern string, args ...string) {
		t.Helper()
		testkit.Must(t, harness.AwaitCommand(within(t, bound), "kubectl prints "+pattern, func(ctx context.Context) error {
			cmd := exec.CommandContext(ctx, programs.Kubectl, append(args, "--request-timeout=5s", "--kubeconfig", c.Local.Kubeconfig())...)
			if out, err := cmd.CombinedOutput(); err != nil || !regexp.MustCompile(pattern).Match(out) {
				return errors.Join(err, errors.New(string(out)))
			}
			return nil
		}))
	}
	const allReady = `(server-\d +Ready +control-plane,worker .*\s*){3}`
	printed(allReady, "get", "nodes")
	printed(`^7947 7947 7947$`, "get", "nodes", "-o", `jsonpath={.items[*].metadata.annotations.holt\.dev/gossip-port}`)

	victim := awaitHolder(t, c, "")
	lost := time.Now()
	testkit.Must(t, c.Local.Kill(t.Context(), victim))
	awaitHolder(t, c, victim)
	t.Logf("the virtual IP moved %s after the power cut", time.Since(lost).Round(time.Millisecond))
	printed("labeled", "label", "namespace", "three", "written=yes")
	printed(victim+" +NotReady", "get", "nodes")
	for _, h := range c.Servers() {
		if h.Name != victim {
			_, err := harness.AwaitAnswers(within(t, bound), nodeURL(h, port), 3)
			testkit.Must(t, err)
		}
	}
	testkit.Must(t, c.Local.Start(t.Context(), victim))
	printed(allReady, "get", "nodes", "--context", victim)

	// The kernel of a frozen holder goes on answering ARP until the address expires.
	frozen := awaitHolder(t, c, "")
	testkit.Must(t, c.Local.Pause(t.Context(), frozen))
	awaitHolder(t, c, frozen)
	printed("three", "get", "namespaces")
	testkit.Must(t, c.Local.Resume(t.Context(), frozen))

	// The agent ends with its server's process, and the next process starts another.
	testkit.Must(t, c.Local.KillProcess(t.Context(), frozen))
	printed(frozen+" +NotReady", "get", "nodes")
	testkit.Must(t, c.Local.Start(t.Context(), frozen))
	printed(allReady, "get", "nodes")
}

// awaitHolder waits until exactly one server has the virtual IP, and it is not the given server.
func awaitHolder(t *testing.T, c *harness.Cluster, not string) string {
	t.Helper()
	var holders []string
	testkit.Must(t, harness.Await(within(t, bound), "one server holds the virtual IP", func(ctx context.Context) error {
		holders = nil
		for _, h := range c.Servers() {
			// It fails for a host without power, which holds nothing.
			out, _ := exec.CommandContext(ctx, "ip", "-n", h.NetNS, "address", "show", "dev", "eth0").Output()
			if strings.Contains(string(out), ".10/32") {
				holders = append(holders, h.Name)
			}
		}
		if len(holders) != 1 || holders[0] == not {
			return fmt.Errorf("the holders are %v", holders)
		}
		return nil
	}))
	return holders[0]
}
