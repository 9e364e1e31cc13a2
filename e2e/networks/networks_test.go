package networks

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

// plainPodTraffic matches VXLAN. A test that drops it passes only with WireGuard.
const plainPodTraffic = "udp dport 4789"

func TestPrivateLink(t *testing.T) {
	begin(t)
	link := nstest.New(t)
	var servers []*machine
	for i := range 3 {
		m := rent(t, fmt.Sprint("s", i+1))
		addToPrivateLink(t, link, m, fmt.Sprint("10.0.0.", 11+i))
		flags := []string{"--node-external-ip", m.publicIP}
		if i > 0 {
			flags = servers[0].joinFlags("server", servers[0].ip, append(flags, fmt.Sprint("--external-api=", i == 2))...)
		}
		m.startServer(t, flags...)
		servers = append(servers, m)
	}
	s1 := servers[0]
	s1.checkFullNodes(t, s1.deploy(t, 3))
	s1.checkOnline(t, s1.publicIP, servers[1].publicIP, servers[2].publicIP)
	s1.awaitStatus(t, healthy)
	s1.checkExposure(t)
	servers[2].checkExposure(t, 6443, 6444)
	if links := s1.Shell(t, "ip link"); strings.Contains(links, "wg-holt") {
		t.Errorf("a private link is encrypted:\n%s", links)
	}

	kubectl := servers[2].laptop(t)
	s1.cutPower(t)
	remaining := fmt.Sprintf("^%s %s$", servers[1].publicIP, servers[2].publicIP)
	await(t, remaining, func() (string, error) { return kubectl("get", "service/web", "-o=jsonpath={..ingress[*].ip}") })
	await(t, "web-", func() (string, error) { return get(servers[1].publicIP, "http://web:8000", nil) })
}

func TestOneToOneNAT(t *testing.T) {
	begin(t)
	cloud := newNAT(t)
	cloud.drop(t, plainPodTraffic)
	s1 := launch(t, cloud, "s1", "172.31.0.1")
	s1.startServer(t, "--node-external-ip", s1.publicIP)
	// This machine has no public endpoint, so it needs a relay to reach the home.
	launch(t, cloud, "inner", "172.31.0.2").startAgent(t, s1.joinFlags("agent", s1.ip)...)
	far := rent(t, "far")
	far.startAgent(t, s1.joinFlags("agent", s1.publicIP)...)
	atHome(t, "home").startAgent(t, s1.joinFlags("agent", s1.publicIP)...)

	s1.checkFullNodes(t, s1.deploy(t, 4))
	s1.kubectl(t, "label", "node/inner", "node.kubernetes.io/exclude-from-external-load-balancers=")
	s1.checkOnline(t, s1.publicIP, far.publicIP)
	s1.awaitKubectl(t, "^far home$", "get", "nodes", `-o=jsonpath={.items[?(@.metadata.annotations.holt\.dev/outside)].metadata.name}`)
	s1.awaitStatus(t, healthy)
	s1.checkExposure(t, 6443, 6444, 7946, 7947, 10250)
	kubectl := s1.laptop(t)
	await(t, "node/far", func() (string, error) { return kubectl("get", "nodes", "-o=name") })
}

// The leader's cluster address leads nowhere from the home.
func TestAVolumeAtHomeIsBackedUpAndRestored(t *testing.T) {
	begin(t)
	s1 := launch(t, newNAT(t), "s1", "172.31.0.1")
	s1.startServer(t, "--node-external-ip", s1.publicIP, "--backup-to", t.TempDir())
	atHome(t, "home").startAgent(t, s1.joinFlags("agent", s1.publicIP)...)
	s1.awaitNodes(t, 2)

	const claim = `{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data},
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}`
	dir := t.TempDir()
	testkit.Must(t, os.WriteFile(dir+"/claim.yaml", []byte(claim), 0o600))
	testkit.Must(t, shell(fmt.Sprintf("tar -C %[1]s -cf %[1]s/data.tar claim.yaml", dir)))
	s1.kubectl(t, "apply", "-f", dir+"/claim.yaml")
	for _, args := range [][]string{
		{"volume", "import", "data", dir + "/data.tar", "--node", "home"},
		{"volume", "backup", "data"},
		{"volume", "restore", "data", "--to", "restored", "--node", "home"},
	} {
		if out, err := s1.run(s1.programs.Holt, args...); err != nil {
			t.Fatalf("holt %q: %v\n%s", args, err, out)
		}
	}
}

func TestADeployFailsIfItsLoadBalancerCannotReachTheHome(t *testing.T) {
	begin(t)
	vps := rent(t, "vps")
	vps.startServer(t)
	atHome(t, "home").startAgent(t, vps.joinFlags("agent", vps.ip)...)
	vps.awaitNodes(t, 2)

	const manifests = `{apiVersion: v1, kind: Pod, metadata: {name: web, labels: {app: web}},
  spec: {nodeName: home, containers: [{name: web, image: "holt.local/whoami:1"}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: web},
  spec: {type: LoadBalancer, externalTrafficPolicy: Local, selector: {app: web}, ports: [{port: 8080}]}}`
	dir := t.TempDir()
	testkit.Must(t, os.WriteFile(dir+"/web.yaml", []byte(manifests), 0o600))
	out, err := vps.run(vps.programs.Holt, "deploy", dir, "--name=shop", "--yes", "--patience=5s")
	if err == nil || !strings.Contains(out, "may not be reachable through service/web") {
		t.Errorf("the deploy ends with %v:\n%s", err, out)
	}
}

func TestTwoHomes(t *testing.T) {
	begin(t)
	vps := rent(t, "vps")
	vps.site.drop(t, plainPodTraffic)
	vps.startServer(t)
	first := atHome(t, "home1")
	first.startAgent(t, vps.joinFlags("agent", vps.ip)...)
	vps.awaitKubectl(t, first.ip, "get", "node/home1", "-o=wide")
	atHome(t, "home2").startAgent(t, vps.joinFlags("agent", vps.ip)...)

	vps.checkFullNodes(t, vps.deploy(t, 3))
	vps.checkOnline(t, vps.publicIP)
	vps.awaitStatus(t, healthy)
	vps.checkExposure(t, 6443, 6444, 7946, 7947, 10250)
	if open := openPorts(first.site.publicIP); len(open) > 0 {
		t.Errorf("the home has the open ports %v", open)
	}

	// An upgrade reaches an agent through a transport of its own.
	if out, err := vps.run(vps.programs.Kubectl, "get", "--raw=/holt/v1/upgrade/nodes/home1"); err != nil {
		t.Errorf("the upgrade cannot reach the home: %v\n%s", err, out)
	}

	const ready = `-o=jsonpath={.status.conditions[?(@.type=="Ready")].status}`
	reconnect := first.site.drop(t, "ip version 4")
	vps.awaitKubectl(t, "Unknown", "get", "node/home1", ready)
	await(t, "cannot open a tunnel", first.readLog) // the line stays down until the agent has given up its tunnel
	reconnect()
	vps.awaitKubectl(t, "True", "get", "node/home1", ready)
	vps.checkFullNodes(t, vps.deploy(t, 3))
}

// After a reboot, the home's router hands out the address that the server has in its own network.
func TestAHomeThatGetsNoCertificateCountsAsLost(t *testing.T) {
	begin(t)
	s1 := launch(t, newNAT(t), "s1", "172.31.0.1")
	s1.startServer(t, "--node-external-ip", s1.publicIP)
	home := atHome(t, "home")
	join := s1.joinFlags("agent", s1.publicIP)
	home.startAgent(t, join...)
	s1.awaitNodes(t, 2)

	home.Shell(t, "ip address add 172.31.0.1/32 dev eth0")
	home.cutPower(t)
	home.boot(t, slices.Concat([]string{"agent", "--node-ip", s1.ip, "--config", home.dir + "/agent.yaml"}, join))
	await(t, `new address" .*is the address of the live node s1`, home.readLog)
	s1.awaitStatus(t, "node/home.*not ready.*\n.*Next: start the machine")
}

func TestHomesChangeTheirRelay(t *testing.T) {
	begin(t)
	vps := rent(t, "vps")
	vps.startServer(t)
	join := vps.joinFlags("agent", vps.ip)
	rent(t, "spare").startAgent(t, join...)
	home := atHome(t, "home1")
	home.startAgent(t, join...)
	atHome(t, "home2").startAgent(t, join...)
	vps.deploy(t, 4)
	remote := pod{ip: vps.kubectl(t, "get", "pods", "--field-selector=spec.nodeName=home2", "-o=jsonpath={..podIP}")}
	connect := func() (string, error) {
		_, err := home.connect(remote)
		return "", err
	}
	await(t, "", connect)

	// Only one home loses the relay.
	undo := home.site.drop(t, "ip daddr "+vps.ip+" udp dport 51872")
	await(t, "", connect)
	undo()
	vps.awaitKubectl(t, "^$", "get", "nodes", `-o=jsonpath={..annotations.holt\.dev/silent-relays}`)
	await(t, "", connect)

	// Both lose it, and their only server with it.
	vps.cutPower(t)
	vps.site.drop(t, "ip version 4")
	await(t, "", connect)
}

// TestFloatingIP has two machines on public addresses, and a third server that only votes.
func TestFloatingIP(t *testing.T) {
	begin(t)
	floatingIP := newPublicIP()
	providerFile := filepath.Join(t.TempDir(), "holder")
	machines := map[string]*machine{}
	for _, name := range []string{"s1", "s2", "voter"} {
		m := rent(t, name)
		m.site.drop(t, plainPodTraffic)
		m.providerFile = providerFile
		flags := []string{"--floating-ip", floatingIP, "--floating-ip-hook", "/run/hook"}
		if name == "voter" {
			flags = []string{"--floating-ip", floatingIP, "--agent=false"}
		}
		if name != "s1" {
			flags = machines["s1"].joinFlags("server", machines["s1"].ip, flags...)
		} else { // the test cannot follow the hook while it waits for this server
			testkit.Must(t, shell(fmt.Sprintf("ip route add %s dev %s", floatingIP, m.site.line)))
		}
		m.startServer(t, flags...)
		machines[name] = m
	}
	readHolder := func() (string, error) {
		name, err := os.ReadFile(providerFile)
		return string(name), err
	}
	s1 := machines["s1"]
	await(t, "s1", readHolder)
	s1.checkFullNodes(t, s1.deploy(t, 2))
	if linesAreSlow() {
		s1.awaitStatus(t, `^(WARNING +server/.* slow network: .*\n.*\n)+\nServers`)
	} else {
		s1.awaitStatus(t, healthy)
	}
	kubectl := s1.laptop(t)

	s1.cutPower(t)
	await(t, "s2", readHolder)
	testkit.Must(t, shell(fmt.Sprintf("ip route replace %s dev %s", floatingIP, machines["s2"].site.line)))
	await(t, "created", func() (string, error) { return kubectl("create", "configmap", "after-the-failover") })
}

func TestBrokenPathsAreNoticed(t *testing.T) {
	begin(t)
	s1 := rent(t, "s1")
	s1.startServer(t, "--pod-encryption=never")
	n2 := rent(t, "n2")
	n2.startAgent(t, s1.joinFlags("agent", s1.ip)...)
	pods := s1.deploy(t, 2)
	s1.awaitStatus(t, "pod traffic is not encrypted")

	undo := n2.site.drop(t, "meta l4proto udp meta length gt 1400")
	s1.awaitStatus(t, "large packets to the pods on node .. are lost, but an MTU of 1400 works")
	undo()

	// The pair keeps its plain path for as long as WireGuard is blocked.
	undo = n2.site.drop(t, "udp dport 51872")
	s1.kubectl(t, "patch", "configmap/holt-network", "-n", "kube-system", `--patch={"data": {"encryption": "auto"}}`)
	began := time.Now()
	s1.awaitStatus(t, "is not encrypted yet")
	if took := time.Since(began); took > 15*time.Second {
		t.Errorf("holt status took %s to name the pair that waits", took)
	}
	s1.checkFullNodes(t, pods)
	undo()
	s1.awaitStatus(t, healthy)
	undo = n2.site.drop(t, plainPodTraffic)
	s1.checkFullNodes(t, pods)
	undo()

	n2.site.drop(t, "udp dport 51872")
	s1.awaitStatus(t, "no answer comes through WireGuard")
	project := filepath.Join(t.TempDir(), "compose.yaml")
	testkit.Must(t, os.WriteFile(project, []byte(`{name: shop, services: {api: {image: "holt.local/whoami:1", ports: ["8082:8080"]}}}`), 0o600))
	await(t, "service/api-published may not answer", func() (string, error) { return s1.run(s1.programs.Holt, "deploy", "--yes", project) })
}

func TestANodeWithoutTheAPIGetsNoPods(t *testing.T) {
	begin(t)
	s1 := rent(t, "s1")
	s1.startServer(t)
	n2 := rent(t, "n2")
	n2.startAgent(t, s1.joinFlags("agent", s1.ip)...)
	pods := s1.deploy(t, 2)

	undo := n2.site.drop(t, "tcp dport 6443")
	s1.kubectl(t, "create", "deployment", "late", "--image=holt.local/whoami:1", "--replicas=4")
	s1.awaitStatus(t, "node/n2.*cannot reach any server's API")
	s1.awaitKubectl(t, "^4$", "get", "deployment/late", "-o=jsonpath={.status.readyReplicas}")
	for _, p := range pods {
		s1.awaitKubectl(t, "^True$", "get", "pod", p.name, `-o=jsonpath={.status.conditions[?(@.type=="Ready")].status}`)
	}
	undo()
	s1.awaitKubectl(t, "^$", "get", "node/n2", "-o=jsonpath={.spec.taints}")
	s1.awaitStatus(t, healthy)
}
