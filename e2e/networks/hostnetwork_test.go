package networks

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

// hostNetworkWorkloads run a pod with hostNetwork on every node. Each answers with the name of its node.
const hostNetworkWorkloads = `{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: host}, spec: {
  selector: {matchLabels: {app: host}},
  template: {metadata: {labels: {app: host}}, spec: {hostNetwork: true, containers: [{name: host, image: "holt.local/whoami:1",
    args: ["--listen=:8123"], env: [{name: POD_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]}]}}}}
---
{apiVersion: v1, kind: Service, metadata: {name: host}, spec: {type: LoadBalancer, selector: {app: host}, ports: [{port: 9000, targetPort: 8123}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: headless}, spec: {clusterIP: None, selector: {app: host}}}
`

// No node's cluster address leads to that node from any other, and the two homes even have the same one.
func TestPodsWithHostNetworkAreReachedAcrossNAT(t *testing.T) {
	begin(t)
	s1 := launch(t, newNAT(t), "s1", "172.31.0.1")
	s1.startServer(t, "--node-external-ip", s1.publicIP)
	for _, name := range []string{"home1", "home2"} {
		atHome(t, name).startAgent(t, s1.joinFlags("agent", s1.publicIP)...)
	}
	nodes := []string{"s1", "home1", "home2"}
	clients := s1.deploy(t, len(nodes))
	file := filepath.Join(t.TempDir(), "host.yaml")
	testkit.Must(t, os.WriteFile(file, []byte(hostNetworkWorkloads), 0o600))
	s1.kubectl(t, "apply", "-f", file)
	s1.kubectl(t, "create", "ingress", "host", "--rule=host.example.test/*=host:9000")

	for _, node := range nodes {
		answer := `\b` + node + `\b`
		await(t, answer, func() (string, error) { return get(s1.publicIP, "http://host.example.test:80", nil) })
		await(t, answer, func() (string, error) { return get(s1.publicIP, "http://host.example.test:9000", nil) })
		for _, client := range clients {
			await(t, answer, func() (string, error) { return s1.fetch(client, "http://host:9000") })
		}
	}
	for _, client := range clients {
		await(t, `\bs1\b`, func() (string, error) { return s1.fetch(client, "http://172-31-0-1.headless:8123") })
	}
	s1.awaitStatus(t, healthy)
}
