package e2e

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/localcluster"
	"github.com/holt-project/holt/internal/testkit"
)

// keeperPods has a pod with a local volume on agent-1, and a web server on server-1 that it reaches through a Service.
const keeperPods = `apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: keeper}
spec:
  nodeSelector: {kubernetes.io/hostname: agent-1}
  volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
  securityContext: {runAsUser: 0}
  containers: [{name: main, image: "holt.local/toolbox:1", args: [sleep], volumeMounts: [{name: data, mountPath: /data}]}]
---
apiVersion: v1
kind: Pod
metadata: {name: web, labels: {app: web}}
spec:
  nodeName: server-1
  containers: [{name: main, image: "holt.local/whoami:1"}]
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}
`

// leases changes the addresses of a local cluster's hosts, as a DHCP server would.
type leases struct {
	t     *testing.T
	c     *harness.Cluster
	hosts map[string]localcluster.Host
	lives string // of the containers before any change
	// carried says that the hosts are in another network, which this machine does not reach.
	carried bool
}

func newLeases(t *testing.T, size harness.Size) *leases {
	t.Helper()
	l := &leases{t: t, c: ownCluster(t, size), hosts: map[string]localcluster.Host{}}
	for _, h := range slices.Concat(l.c.Servers(), l.c.Agents()) {
		l.hosts[h.Name] = h
	}
	file := filepath.Join(t.TempDir(), "pods.yaml")
	testkit.Must(t, os.WriteFile(file, []byte(keeperPods), 0o600))
	kubectl(t, l.c, "apply", "-f", file)
	kubectl(t, l.c, "wait", "--for=condition=Ready", "--timeout=60s", "pod/keeper", "pod/web")
	kubectl(t, l.c, "exec", "keeper", "--", "toolbox", "write", "/data/row", "acknowledged")
	l.lives = kubectl(t, l.c, "get", "pods", "-o", containerLives)
	return l
}

const containerLives = "jsonpath={.items[*].metadata.uid} {.items[*].status.containerStatuses[*]['containerID','restartCount']}"

func mustRun(t *testing.T, program string, args ...string) {
	t.Helper()
	if out, err := exec.CommandContext(within(t, bound), program, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %q: %v: %s", program, args, err, out)
	}
}

// onLink returns the address in the subnet of a that ends with last. Local clusters have a /24 and a /64.
func onLink(a string, last func(byte) byte) netip.Prefix {
	b := netip.MustParseAddr(a).AsSlice()
	b[len(b)-1] = last(b[len(b)-1])
	next, _ := netip.AddrFromSlice(b)
	if next.Is6() {
		return netip.PrefixFrom(next, 64)
	}
	return netip.PrefixFrom(next, 24)
}

func gatewayOf(a string) string { return onLink(a, func(byte) byte { return 1 }).Addr().String() }

// elsewhere maps an address to another network: 10.87.3.11 to 10.88.3.11, and fd68:a57:3::b to fd68:a58:3::b.
func elsewhere(a string) string {
	return strings.NewReplacer("10.87.", "10.88.", ":a57:", ":a58:").Replace(a)
}

// renumber replaces the address of the host's link by the address that is 20 higher.
func (l *leases) renumber(name string) {
	l.t.Helper()
	h := l.hosts[name]
	next := onLink(h.Address, func(b byte) byte { return b + 20 })
	mustRun(l.t, "ip", "-n", h.NetNS, "address", "del", fmt.Sprint(h.Address, "/", next.Bits()), "dev", "eth0")
	h.Address = next.Addr().String()
	mustRun(l.t, "ip", "-n", h.NetNS, "address", "add", next.String(), "dev", "eth0")
	mustRun(l.t, "ip", "-n", h.NetNS, "route", "replace", "default", "via", gatewayOf(h.Address))
	l.hosts[name] = h
}

// carry moves the stopped host to a network whose router drops every packet. The host gets its addresses in start.
func (l *leases) carry(name string) {
	l.t.Helper()
	h := l.hosts[name]
	h.Address = elsewhere(h.Address)
	mustRun(l.t, "ip", "-n", h.NetNS, "address", "flush", "dev", "eth0", "scope", "global")
	mustRun(l.t, "ip", "-n", h.NetNS, "neighbor", "replace", gatewayOf(h.Address), "lladdr", "02:00:00:00:00:01", "dev", "eth0")
	l.hosts[name] = h
	l.carried = true
}

// renumberRunning changes the address under a process that has no flag for it, and waits until the process has ended.
func (l *leases) renumberRunning(name string) {
	l.t.Helper()
	l.renumber(name)
	testkit.Must(l.t, harness.Await(within(l.t, bound), name+" ends", func(ctx context.Context) error {
		log, err := os.ReadFile(l.c.Local.LogFile(name))
		if err != nil || !strings.Contains(string(log), "to "+l.hosts[name].Address+"; the node will use the new one") {
			return errors.Join(errors.New("it has not noticed the new address"), err)
		}
		if err := l.c.Local.KillProcess(ctx, name); !errors.Is(err, localcluster.ErrNotRunning) {
			return errors.Join(errors.New("it still ran"), err)
		}
		return nil
	}))
}

// start starts the stopped host without a flag for its address. join replaces the value of --join, unless it is empty.
func (l *leases) start(name, join string) {
	l.t.Helper()
	file := filepath.Join(l.c.Local.Dir(), "sandbox.json")
	data, err := os.ReadFile(file)
	testkit.Must(l.t, err)
	var record map[string]any
	testkit.Must(l.t, json.Unmarshal(data, &record))
	for _, entry := range record["hosts"].([]any) {
		if h := entry.(map[string]any); h["name"] == name {
			command := h["command"].([]any)
			if at := max(slices.Index(command, "--bind"), slices.Index(command, "--node-ip")); at >= 0 {
				command = slices.Delete(command, at, at+2)
			}
			if at := slices.Index(command, "--join"); at >= 0 && join != "" {
				command[at+1] = join
			}
			if at := slices.Index(command, "--virtual-ip"); at >= 0 && l.carried {
				command[at+1] = elsewhere(command[at+1].(string))
			}
			h["address"] = l.hosts[name].Address
			h["command"] = command
		}
	}
	if l.carried {
		record["gateway"] = elsewhere(record["gateway"].(string))
	}
	data, err = json.Marshal(record)
	testkit.Must(l.t, errors.Join(err, os.WriteFile(file, data, 0o600)))
	l.c.Local, err = localcluster.Load(filepath.Base(l.c.Local.Dir()))
	testkit.Must(l.t, err)
	testkit.Must(l.t, l.c.Local.Start(within(l.t, bound), name))
}

func (l *leases) stop(name string) {
	l.t.Helper()
	testkit.Must(l.t, l.c.Local.KillProcess(within(l.t, bound), name))
}

// await repeats a command of kubectl on server-1 with its kubeconfig, until it prints the text.
func (l *leases) await(text string, args ...string) {
	l.t.Helper()
	command := append([]string{"netns", "exec", l.hosts["server-1"].NetNS, programs.Kubectl, "--request-timeout=5s",
		"--kubeconfig", filepath.Join(l.c.Local.DataDir("server-1"), "admin.kubeconfig")}, args...)
	testkit.Must(l.t, harness.AwaitCommand(within(l.t, bound), "kubectl "+strings.Join(args, " ")+" prints "+text, func(ctx context.Context) error {
		if out, err := exec.CommandContext(ctx, "ip", command...).CombinedOutput(); err != nil || !strings.Contains(string(out), text) {
			return fmt.Errorf("%v: %s", err, out)
		}
		return nil
	}))
}

// checkWhole waits until the cluster knows every new address, and checks that no pod has noticed.
func (l *leases) checkWhole() {
	l.t.Helper()
	defer func(began time.Time) { l.t.Logf("whole after %s", time.Since(began).Round(time.Millisecond)) }(time.Now())
	for name, h := range l.hosts {
		l.await(h.Address+" True", "get", "node", name, "-o", `jsonpath={.status.addresses[0].address} {.status.conditions[?(@.type=="Ready")].status}`)
		if h.Role == localcluster.RoleServer {
			l.await(h.Address, "get", "endpointslice", "kubernetes")
		}
	}
	l.await("acknowledged", "exec", "keeper", "--", "toolbox", "cat", "/data/row")
	l.await("web", "exec", "keeper", "--", "toolbox", "wget", "http://web/")
	l.await(l.hosts["agent-1"].Address, "get", "pod", "keeper", "-o", "jsonpath={.status.hostIP}")
	l.await(l.lives, "get", "pods", "-o", containerLives)
}

// TestSoleServerAndAgentChangeAddresses changes no flag: the agent finds the moved server by gossip, and remembers it.
func TestSoleServerAndAgentChangeAddresses(t *testing.T) {
	sideBySide(t, medium)
	l := newLeases(t, harness.Size{Servers: 1, Agents: 1, Combined: true})
	l.stop("server-1")
	l.renumber("server-1")
	l.start("server-1", "")
	l.stop("agent-1")
	l.start("agent-1", "")
	l.checkWhole()

	copied := t.TempDir()
	before := l.hosts["agent-1"]
	mustRun(t, "cp", "-a", l.c.Local.DataDir("agent-1")+"/tls", l.c.Local.DataDir("agent-1")+"/cluster.json", copied)
	l.renumberRunning("agent-1")
	l.start("agent-1", "")
	l.checkWhole()

	// A copy of the folder starts at the former address, which its certificate still has.
	mustRun(t, "ip", "-n", before.NetNS, "address", "add", before.Address+"/24", "dev", "eth0")
	args := []string{"netns", "exec", before.NetNS, programs.Holt, "agent", "--name", "agent-1", "--data-dir", copied, "--run-dir", t.TempDir(),
		"--join", l.hosts["server-1"].Address}
	out, err := exec.CommandContext(within(t, bound), "ip", args...).CombinedOutput()
	checkRefused(t, args, out, err, []string{"is still running at " + l.hosts["agent-1"].Address})
	l.checkWhole()
}

// TestClusterChangesAddresses moves one server of three, and then all machines at once to another network.
// $HOLT_IP_FAMILY names another family than IPv6.
func TestClusterChangesAddresses(t *testing.T) {
	sideBySide(t, medium)
	family := cmp.Or(localcluster.IPFamily(os.Getenv("HOLT_IP_FAMILY")), localcluster.IPv6)
	l := newLeases(t, harness.Size{Servers: 3, Agents: 1, Combined: true, IPFamily: family})
	l.stop("server-1")
	l.renumber("server-1")
	l.start("server-1", "")
	l.checkWhole()

	l.renumberRunning("server-1")
	for _, name := range []string{"server-2", "server-3", "agent-1"} {
		l.stop(name)
	}
	for name := range l.hosts {
		l.carry(name)
	}
	for name := range l.hosts {
		l.start(name, harness.URL(l.hosts["server-1"]))
	}
	l.checkWhole()
}
