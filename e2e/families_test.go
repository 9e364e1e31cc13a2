package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/localcluster"
	"github.com/holt-project/holt/internal/testkit"
)

// familyPods takes the nodes of the client and of the server.
const familyPods = `apiVersion: v1
kind: Pod
metadata: {name: client, labels: {app: client}}
spec:
  nodeName: %s
  containers:
  - name: main
    image: holt.local/toolbox:1
    args: [sleep]
    env:
    - {name: POD_IPS, valueFrom: {fieldRef: {fieldPath: status.podIPs}}}
    - {name: HOST_IPS, valueFrom: {fieldRef: {fieldPath: status.hostIPs}}}
---
apiVersion: v1
kind: Pod
metadata: {name: web, labels: {app: web}}
spec:
  nodeName: %s
  containers:
  - name: main
    image: holt.local/whoami:1
    ports: [{containerPort: 8080, hostPort: 8081}]
    readinessProbe: {httpGet: {port: 8080}, periodSeconds: 1, timeoutSeconds: 30}
`

// familyServices takes a name, a family, and a further service range with an address in it.
const familyServices = `apiVersion: v1
kind: Service
metadata: {name: %[1]s}
spec: {type: NodePort, ipFamilies: [%[2]s], selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: networking.k8s.io/v1
kind: ServiceCIDR
metadata: {name: %[1]s}
spec: {cidrs: ["%[3]s"]}
---
apiVersion: v1
kind: Service
metadata: {name: further-%[1]s}
spec: {clusterIP: "%[4]s", selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: %[1]s}
spec:
  rules:
  - host: %[1]s.example
    http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: %[1]s, port: {number: 80}}}}]}
`

func TestDualStackCluster(t *testing.T) {
	sideBySide(t, short)
	// The server's own agent finds its IPv6 address by itself.
	c := ownCluster(t, harness.Size{Servers: 1, Agents: 1, Combined: true, IPFamily: localcluster.DualStack})
	testFamilies(t, c, corev1.IPv4Protocol, corev1.IPv6Protocol)
}

func TestIPv6OnlyCluster(t *testing.T) {
	sideBySide(t, short)
	c := ownCluster(t, harness.Size{Servers: 2, Agents: 1, Combined: true, IPFamily: localcluster.IPv6})
	for _, host := range append(c.Servers(), c.Agents()...) {
		networkNode{c, host}.shell(t, "ip -4 address flush dev eth0")
	}
	testFamilies(t, c, corev1.IPv6Protocol)
	networkNode{c, c.Agents()[0]}.testPolicy(t, "ipv6", "further-ipv6")
}

func testFamilies(t *testing.T, c *harness.Cluster, families ...corev1.IPFamily) {
	n := networkNode{c, c.Agents()[0]}
	status := func(app string) corev1.PodStatus {
		t.Helper()
		pods, err := c.AwaitPods(within(t, bound), "net", "app="+app, 1, nil)
		testkit.Must(t, err)
		if s := pods[0].Status; len(s.PodIPs) != len(families) || len(s.HostIPs) != len(families) {
			t.Fatalf("%s has %v on %v, want the families %v", app, s.PodIPs, s.HostIPs, families)
		}
		return pods[0].Status
	}
	testkit.Must(t, c.NewNamespace(within(t, bound), "net"))
	n.apply(t, familyPods, n.host.Name, c.Servers()[0].Name)
	client := status("client")
	web := status("web")
	inClient := func(want string, args ...string) {
		t.Helper()
		n.awaitOutput(t, want, append([]string{"exec", "-n", "net", "client", "--", "toolbox"}, args...)...)
	}
	var podIPs, hostIPs []string
	for i, family := range families {
		name := strings.ToLower(string(family))
		own := client.PodIPs[i].IP
		podIPs = append(podIPs, own)
		hostIPs = append(hostIPs, client.HostIPs[i].IP)
		if dualstack.Family(netip.MustParseAddr(own)) != family {
			t.Fatalf("address %d of the pod is %s, want %s", i, own, family)
		}
		further := dualstack.ValidPrefixes("10.44.0.0/24", "fd00:44::/112").For(netip.MustParseAddr(own))
		n.apply(t, familyServices, name, family, further, further.Addr().Next())
		// Before the node has the range, a packet to it would leave by the default route.
		testkit.Must(t, harness.Await(within(t, bound), "the node serves "+further.String(), func(context.Context) error {
			if routes := n.shell(t, "ip route show table all proto 72"); !strings.Contains(routes, further.String()) {
				return errors.New(routes)
			}
			return nil
		}))
		for _, host := range []string{net.JoinHostPort(web.PodIPs[i].IP, "8080"), name, "further-" + name} {
			n.awaitWget(t, "http://"+host, own) // the answer names the client
		}
		port, err := c.NodePort(within(t, bound), "net", name)
		testkit.Must(t, err)
		for ip, port := range map[string]int32{client.HostIPs[i].IP: port, web.HostIPs[i].IP: 8081} {
			_, err := harness.AwaitAnswers(within(t, bound), nodeURL(localcluster.Host{Address: ip}, port), 1)
			testkit.Must(t, err)
		}
		for _, node := range slices.Concat(client.HostIPs, web.HostIPs) { // each family of clients reaches each family of pods
			testkit.Must(t, harness.Await(within(t, bound), "the site answers at "+node.IP, func(ctx context.Context) error {
				return newSiteClient(node.IP).once(ctx, name+".example", "")
			}))
		}
		n.awaitOutput(t, web.HostIPs[i].IP, "get", "-n", "net", "ingress", name, "-o", "jsonpath={.status}")
		n.awaitOutput(t, "pod=web", "get", "--raw", "/api/v1/namespaces/net/services/"+name+":80/proxy/")
		inClient(own+"\tclient", "cat", "/etc/hosts")
	}
	inClient("POD_IPS="+strings.Join(podIPs, ",")+"\n", "env")
	inClient("HOST_IPS="+strings.Join(hostIPs, ",")+"\n", "env")
	n.awaitWget(t, "https://kubernetes.default", "unknown authority")
}

// apply repeats kubectl apply until it accepts all objects. A new namespace refuses pods until it has its account.
func (n networkNode) apply(t *testing.T, format string, values ...any) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "objects.yaml")
	testkit.Must(t, os.WriteFile(file, fmt.Appendf(nil, format, values...), 0o600))
	testkit.Must(t, harness.AwaitCommand(within(t, bound), "the objects are applied", func(ctx context.Context) error {
		_, err := n.cluster.Kubectl(ctx, "apply", "-n", "net", "-f", file)
		return err
	}))
}
