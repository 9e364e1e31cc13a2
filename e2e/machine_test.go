package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/localcluster"
	"github.com/holt-project/holt/internal/testkit"
)

// hostShell runs commands in the network namespace of a host.
type hostShell struct {
	t    *testing.T
	host localcluster.Host
}

func (h hostShell) run(script string) (string, error) {
	cmd := exec.CommandContext(within(h.t, 4*bound), "sh", "-ec", script)
	cmd.Env = append(os.Environ(), "KUBECONFIG=", "PATH="+filepath.Dir(programs.Holt)+":"+os.Getenv("PATH"))
	var out strings.Builder
	cmd.Stdout = &out
	cmd.Stderr = &out
	testkit.Must(h.t, harness.InNetNS("/run/netns/"+h.host.NetNS, cmd.Start))
	err := cmd.Wait()
	return out.String(), err
}

// await repeats a script until it has the outcome and prints the texts. On a busy machine the leader can change at any time.
func (h hostShell) await(succeeds bool, script string, texts ...string) (out string) {
	h.t.Helper()
	testkit.Must(h.t, harness.AwaitCommand(within(h.t, 4*bound), script, func(context.Context) (err error) {
		out, err = h.run(script)
		for _, text := range append(texts, "") {
			if (err == nil) != succeeds || !strings.Contains(out, text) {
				return fmt.Errorf("want %q, got %v:\n%s", text, err, out)
			}
		}
		return nil
	}))
	return out
}

// resetCommand resets the host also after its processes have ended.
func (h hostShell) resetCommand(c *harness.Cluster) string {
	name := h.host.Name
	folders := "--agent-data-dir " + c.Local.DataDir(name)
	if h.host.Role == localcluster.RoleServer {
		folders = fmt.Sprintf("--server-data-dir %[1]s --agent-data-dir %[1]s/../agent-data", c.Local.DataDir(name))
	}
	return fmt.Sprintf("holt reset --yes %s --run-dir %s --cgroup-root /holt/%s/%s/pods", folders, c.Local.RunDir(name), c.Local.Name(), name)
}

func (h hostShell) checkNothingLeft(c *harness.Cluster) {
	h.t.Helper()
	network := h.await(true, "ip -br link; ip rule; ip route show table all; nft list ruleset")
	if regexp.MustCompile(`holt|proto 72|(lookup|table) 7200`).MatchString(network) {
		h.t.Errorf("left in the network of %s:\n%s", h.host.Name, network)
	}
	dir := filepath.Dir(c.Local.DataDir(h.host.Name))
	group := "/holt/" + c.Local.Name() + "/" + h.host.Name + "/pods"
	for _, pattern := range []string{dir + "/*data/*", dir + "/run/*", "/sys/fs/cgroup" + group, "/sys/fs/cgroup/*" + group} {
		if left, _ := filepath.Glob(pattern); len(left) > 0 {
			h.t.Errorf("left: %v; cli/reset/directories.go lists the files that go", left)
		}
	}
	h.await(true, h.resetCommand(c), "There is nothing to remove")
}

func applyTemplate(t *testing.T, c *harness.Cluster, name string, value func(string) string) {
	t.Helper()
	template, err := os.ReadFile(filepath.Join("testdata", name))
	testkit.Must(t, err)
	file := filepath.Join(t.TempDir(), filepath.Base(name))
	testkit.Must(t, os.WriteFile(file, []byte(os.Expand(string(template), value)), 0o600))
	testkit.Must(t, harness.AwaitCommand(within(t, 2*bound), "applying "+name, func(ctx context.Context) error {
		_, err := c.Kubectl(ctx, "apply", "-f", file)
		return err
	}))
}

// TestMachineCommands runs the commands of docs/operate/troubleshooting.md, and takes a cluster apart machine by machine.
func TestMachineCommands(t *testing.T) {
	sideBySide(t, long)
	c := ownCluster(t, harness.Size{Servers: 3, Agents: 1, Combined: true})
	one := hostShell{t, c.Servers()[0]}
	two := hostShell{t, c.Servers()[1]}
	three := hostShell{t, c.Servers()[2]}
	worker := hostShell{t, c.Agents()[0]}
	hostPath := t.TempDir()
	testkit.Must(t, os.WriteFile(hostPath+"/precious", nil, 0o600))
	applyTemplate(t, c, "machine/volumes.yaml", func(string) string { return hostPath })
	secrets := plantSecrets(t, c)
	_, err := c.AwaitPods(within(t, 2*bound), "default", "app=keeper", 3, harness.Ready)
	testkit.Must(t, err)
	awaitMembers(t, c, bound, "server-1 voter true", "server-2 voter true", "server-3 voter true")

	// Other topics depend on the machine that runs the test.
	if out := one.await(true, "holt check -o json 2>/dev/null || true", "the agent is running as process", "no other program is using Holt's ports",
		"no conflicting addresses or routes"); !json.Valid([]byte(out)) {
		t.Errorf("not JSON:\n%s", out)
	}
	secrets.checkBundle(one, "", "cluster/status.txt", "holt_raft_term", `"name":"leaky"`, `"reason":"Unhealthy"`, "the node is registered",
		"protocol 72", "metrics/agent.txt", `"cluster-cidr": "10.42.0.0/16"`)

	admin := " --kubeconfig " + c.Local.Kubeconfig()
	worker.await(false, worker.resetCommand(c)+admin, "(claim default/data): the last copy", "nothing was changed")
	kubectl(t, c, "delete", "pod/writer", "pvc/data")
	worker.await(true, "holt reset --dry-run"+admin, "pod default/keeper (no controller", "claim default/data; in the trash)", c.Local.DataDir("agent-1"))
	worker.await(false, "echo no | holt reset"+admin, "answer yes")
	worker.await(false, worker.resetCommand(c), "may not drain itself")
	worker.await(false, "holt reset --dry-run --agent-data-dir "+hostPath, "leave the flag out")
	worker.await(false, worker.resetCommand(c)+" --drain-timeout 1s"+admin, "cordoned but not drained")
	kubectl(t, c, "get", "pod/keeper")
	kubectl(t, c, "delete", "pdb/keeper")
	worker.await(true, worker.resetCommand(c)+admin)
	worker.checkNothingLeft(c)

	// The stopped server leaves its pod running, as after an interrupted reset.
	testkit.Must(t, c.Local.Stop(within(t, 2*bound), "server-3"))
	two.await(false, "holt reset --dry-run", "the majority would be lost")
	three.await(true, three.resetCommand(c))
	three.checkNothingLeft(c)
	two.await(true, two.resetCommand(c))
	two.checkNothingLeft(c)
	awaitMembers(t, c, bound, "server-1 voter true")
	if nodes := strings.TrimSpace(kubectl(t, c, "get", "nodes", "-o", "name")); nodes != "node/server-1" {
		t.Errorf("the nodes are %s", nodes)
	}

	one.await(false, one.resetCommand(c), "has the last copy")
	secrets.checkConfiguration(one, c)
	testkit.Must(t, c.Local.Stop(within(t, 2*bound), "server-1"))
	secrets.checkBundle(one, "--server-data-dir "+c.Local.DataDir("server-1")+" --log "+c.Local.LogFile("server-1"),
		"no cluster data was collected", "the server is not running", "the server is ready")
	one.await(true, one.resetCommand(c)+" --force", "may have the last copy", "backups need these keys")
	keys, _ := filepath.Glob(c.Local.DataDir("server-1") + "/keyring-*.json")
	if len(keys) != 1 {
		t.Fatalf("the last server has left the keys %v", keys)
	}
	testkit.Must(t, os.Remove(keys[0]))
	testkit.Must(t, os.Remove(c.Local.DataDir("server-1")))
	one.checkNothingLeft(c)
	_, err = os.Stat(hostPath + "/precious")
	testkit.Must(t, err)
}
