package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/localcluster"
	"github.com/holt-project/holt/internal/testkit"
)

// networkNode is the only agent of a cluster, with the Service whoami and a pod named client.
type networkNode struct {
	cluster *harness.Cluster
	host    localcluster.Host
}

// TestNodeNetwork does to a node what its owner and other programs do.
func TestNodeNetwork(t *testing.T) {
	sideBySide(t, short)
	c := ownCluster(t, harness.Size{Servers: 1, Agents: 1})
	n := networkNode{c, c.Agents()[0]}
	// The listeners are there before the agent, as after a boot.
	testkit.Must(t, c.Local.Stop(within(t, bound), n.host.Name))
	n.listen(t, ":53", ":80", ":443")
	testkit.Must(t, c.Local.Start(within(t, bound), n.host.Name))
	whoamiIn(t, c, "net", 1)
	kubectl(t, c, "run", "-n", "net", "client", "--image=holt.local/toolbox:1", "--", "sleep")

	t.Run("wildcard listeners", n.testWildcardListeners)
	t.Run("host ports", n.testHostPorts)
	t.Run("repair", n.testRepair)
	t.Run("firewall", n.testFirewall)
}

func (n networkNode) testWildcardListeners(t *testing.T) {
	n.awaitWget(t, "http://whoami", "pod=whoami-")
	n.awaitWget(t, "https://kubernetes.default", "x509")
	n.awaitWget(t, "http://"+n.host.Address+":443", "the node's own")
	kubectl(t, n.cluster, "create", "service", "clusterip", "-n", "net", "empty", "--tcp=80")
	n.awaitWget(t, "http://empty", ":80: connect: connection refused")
}

func (n networkNode) testHostPorts(t *testing.T) {
	manifest := func(dir, name string, port int32) string {
		file := filepath.Join(dir, name+".yaml")
		testkit.Must(t, os.WriteFile(file, fmt.Appendf(nil, `apiVersion: v1
kind: Pod
metadata: {name: %s, namespace: net}
spec:
  terminationGracePeriodSeconds: 1
  containers: [{name: web, image: "holt.local/whoami:1", ports: [{containerPort: 8080, hostPort: %d}]}]
`, name, port), 0o600))
		return file
	}
	kubectl(t, n.cluster, "apply", "-f", manifest(t.TempDir(), "ingress", 8081), "-f", manifest(t.TempDir(), "greedy", 10250))
	manifest(filepath.Join(n.cluster.Local.DataDir(n.host.Name), "manifests"), "static", 8082)
	served := func() {
		t.Helper()
		n.awaitWget(t, nodeURL(n.host, 8081), "pod=ingress ")
		n.awaitWget(t, nodeURL(n.host, 8082), "pod=static")
		_, err := harness.AwaitAnswers(within(t, bound), nodeURL(n.host, 8081), 1)
		testkit.Must(t, err)
	}
	served()
	n.awaitOutput(t, "Failed HostPortInUse", "get", "-n", "net", "pod/greedy", "-o", "jsonpath={.status.phase} {.status.reason}")

	testkit.Must(t, n.cluster.Local.KillProcess(within(t, bound), n.host.Name))
	testkit.Must(t, n.cluster.Local.Start(within(t, bound), n.host.Name))
	served()

	kubectl(t, n.cluster, "delete", "-n", "net", "pod/ingress")
	testkit.Must(t, harness.Await(within(t, bound), "the port is closed", func(ctx context.Context) error {
		if _, err := harness.Ask(ctx, nodeURL(n.host, 8081)); !errors.Is(err, syscall.ECONNREFUSED) {
			return fmt.Errorf("got %v", err)
		}
		return nil
	}))
}

func (n networkNode) testRepair(t *testing.T) {
	for _, fault := range []string{
		"nft flush ruleset",
		"ip rule del pref 98; ip route del local default table 7200; ip route del local 10.43.0.0/16",
	} {
		n.shell(t, fault)
		n.awaitWget(t, "http://whoami", "pod=whoami-")
	}
	if rules := n.shell(t, "ip rule"); strings.Count(rules, "fwmark") != 2 {
		t.Errorf("want two fwmark rules:\n%s", rules)
	}
}

func (n networkNode) testFirewall(t *testing.T) {
	n.shell(t, "nft 'table inet firewalld { chain filter_FORWARD { type filter hook forward priority 10; reject; }; }'")
	n.awaitOutput(t, "firewall-cmd --permanent --zone=trusted --add-source=10.42.0.0/16", "describe", "node", n.host.Name)
}

func (n networkNode) awaitWget(t *testing.T, url, want string) {
	t.Helper()
	n.awaitOutput(t, want, "exec", "-n", "net", "client", "--", "toolbox", "wget", url)
}

// awaitOutput runs kubectl until its output or its error contains want.
func (n networkNode) awaitOutput(t *testing.T, want string, args ...string) {
	t.Helper()
	testkit.Must(t, harness.AwaitCommand(within(t, bound), "kubectl prints "+want, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, bound/4)
		defer cancel()
		if got := fmt.Sprint(n.cluster.Kubectl(ctx, args...)); !strings.Contains(got, want) {
			return errors.New(got)
		}
		return nil
	}))
}

// awaitRules returns the node's nftables rules once they contain want.
func (n networkNode) awaitRules(t *testing.T, want string) (rules string) {
	t.Helper()
	testkit.Must(t, harness.Await(within(t, bound), "the node's rules have "+want, func(context.Context) error {
		rules = n.shell(t, "nft list table inet holt || true")
		if !strings.Contains(rules, want) {
			return errors.New(rules)
		}
		return nil
	}))
	return rules
}

func (n networkNode) shell(t *testing.T, script string) string {
	t.Helper()
	var out []byte
	err := n.enter(func() (err error) {
		out, err = exec.Command("sh", "-ec", script).CombinedOutput()
		return err
	})
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// listen binds each address for UDP and serves HTTP on it, until the test ends.
func (n networkNode) listen(t *testing.T, addrs ...string) {
	t.Helper()
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "the node's own")
	})}
	t.Cleanup(func() { _ = server.Close() })
	for _, addr := range addrs {
		testkit.Must(t, n.enter(func() error {
			socket, err := net.ListenPacket("udp4", addr)
			if err != nil {
				return err
			}
			t.Cleanup(func() { _ = socket.Close() })
			listener, err := net.Listen("tcp4", addr)
			if err == nil {
				go func() { _ = server.Serve(listener) }()
			}
			return err
		}))
	}
}

// enter runs f in the node's network namespace.
func (n networkNode) enter(f func() error) error {
	return harness.InNetNS("/run/netns/"+n.host.NetNS, f)
}
