package e2e

import (
	"net"
	"strings"
	"testing"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/localcluster"
	"github.com/holt-project/holt/internal/testkit"
)

const externalService = `---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {externalIPs: [203.0.113.7, 198.51.100.7], selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}
`

func TestWireGuardAndExternalIPs(t *testing.T) {
	sideBySide(t, short)
	c := ownCluster(t, harness.Size{Servers: 1, Agents: 2, IPFamily: localcluster.DualStack,
		AgentFlags: map[string]string{"wireguard": "true", "allowed-external-ips": "203.0.113.0/24"}})
	n := networkNode{c, c.Agents()[0]}
	testkit.Must(t, c.NewNamespace(within(t, bound), "net"))
	n.apply(t, familyPods+externalService, n.host.Name, c.Agents()[1].Name)
	client, err := c.AwaitPods(within(t, bound), "net", "app=client", 1, nil)
	testkit.Must(t, err)
	web, err := c.AwaitPods(within(t, bound), "net", "app=web", 1, nil)
	testkit.Must(t, err)
	for i, addr := range web[0].Status.PodIPs {
		n.awaitWget(t, "http://"+net.JoinHostPort(addr.IP, "8080"), client[0].Status.PodIPs[i].IP)
		if route := n.shell(t, "ip route get "+addr.IP); !strings.Contains(route, "dev wg-holt") {
			t.Errorf("the way to the other pod is %s", route)
		}
	}
	rules := n.awaitRules(t, "203.0.113.7")
	n.awaitWget(t, "http://203.0.113.7", client[0].Status.PodIP)
	if strings.Contains(rules, "198.51.100.7") {
		t.Error("the node serves an address that is not allowed")
	}
	n.testPolicy(t, "web", "203.0.113.7")
}
