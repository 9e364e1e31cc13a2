package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

const policyManifest = `apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: server}
spec:
  podSelector: {matchLabels: {app: whoami}}
  ingress: [{from: [{podSelector: {matchLabels: {role: friend}}}]}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: clients}
spec:
  podSelector: {matchExpressions: [{key: role, operator: Exists}]}
  egress:
  - to: [{podSelector: {matchLabels: {app: whoami}}}]
  - to: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-system}}, podSelector: {matchLabels: {k8s-app: kube-dns}}}]
---
apiVersion: v1
kind: Pod
metadata: {name: client, labels: {role: friend}}
spec:
  nodeName: %s
  restartPolicy: Never
  containers:
  - {name: shell, image: "holt.local/toolbox:1", args: [sleep]}
  - {name: first, image: "holt.local/toolbox:1", args: [wget, -timeout, 1s, "https://10.43.0.1"]}
`

func TestNetworkPolicyAndDNSSettings(t *testing.T) {
	sideBySide(t, medium)
	c := ownCluster(t, harness.Size{Servers: 1, Agents: 2})
	settings := []string{"create", "configmap", "-n", "kube-system", "holt-dns", "--from-literal"}
	networkNode{cluster: c}.awaitOutput(t, "aliases, line 1: write a name and then its target", append(settings, "aliases=shop.test")...)
	kubectl(t, c, append(settings, "aliases=shop.test whoami.net.svc.cluster.local", "--from-literal", "upstreams=127.0.0.1")...)
	whoamiIn(t, c, "net", 1)
	pods, err := c.Pods(within(t, bound), "net", "app=whoami")
	testkit.Must(t, err)
	server := networkNode{c, c.Agents()[0]}
	client := networkNode{c, c.Agents()[1]}
	if pods[0].Spec.NodeName != server.host.Name {
		server, client = client, server
	}
	const (
		answered = "pod=whoami-"
		dropped  = "Client.Timeout"
	)
	expect := func(want string) {
		t.Helper()
		for _, url := range []string{"http://whoami", "http://" + pods[0].Status.PodIP + ":8080"} {
			client.awaitOutput(t, want, "exec", "-n", "net", "client", "-c", "shell", "--", "toolbox", "wget", "-timeout", "1s", url)
		}
	}
	file := filepath.Join(t.TempDir(), "policy.yaml")
	testkit.Must(t, os.WriteFile(file, fmt.Appendf(nil, policyManifest, client.host.Name), 0o600))
	kubectl(t, c, "create", "-n", "net", "-f", file)
	client.awaitOutput(t, "error:", "logs", "-n", "net", "client", "-c", "first")
	if log := kubectl(t, c, "logs", "-n", "net", "client", "-c", "first"); !strings.Contains(log, "Timeout") && !strings.Contains(log, "deadline") {
		t.Errorf("the pod's first connection was not dropped: %s", log)
	}
	expect(answered)
	client.awaitWget(t, "http://shop.test.", answered)

	site := func(want string) {
		t.Helper()
		for _, n := range c.Agents() {
			testkit.Must(t, harness.Await(within(t, bound), "the site answers "+want, func(ctx context.Context) error {
				if got := fmt.Sprint(harness.Ask(ctx, nodeURL(n, 80))); !strings.Contains(got, want) {
					return errors.New(got)
				}
				return nil
			}))
		}
	}
	kubectl(t, c, "create", "ingress", "-n", "net", "site", "--default-backend=whoami:80")
	site("503 ")
	kubectl(t, c, "patch", "-n", "net", "networkpolicy/server", "--type=json", "-p",
		`[{"op":"add","path":"/spec/ingress/0/from/-","value":{"namespaceSelector":{"matchLabels":{"holt.dev/sites":"true"}}}}]`)
	site(pods[0].Name)

	kubectl(t, c, "label", "-n", "net", "pod/client", "--overwrite", "role=stranger")
	expect(dropped)
	testkit.Must(t, c.Local.KillProcess(within(t, bound), server.host.Name))
	testkit.Must(t, c.Local.Start(within(t, bound), server.host.Name))
	server.shell(t, "nft list table inet holt-policy; nft flush ruleset")
	expect(dropped)

	kubectl(t, c, "delete", "-n", "net", "networkpolicies", "--all")
	expect(answered)
	testkit.Must(t, harness.Await(within(t, bound), "the tables are gone", func(context.Context) error {
		if tables := server.shell(t, "nft list tables") + client.shell(t, "nft list tables"); strings.Contains(tables, "holt-policy") {
			return errors.New(tables)
		}
		return nil
	}))
}

// familyPolicy takes the label of the pods that may connect. It isolates all pods in both directions.
const familyPolicy = `apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: all}
spec:
  podSelector: {}
  ingress: [{from: [{podSelector: {matchLabels: {app: %s}}}]}]
  egress: [{to: [{podSelector: {}}]}, {ports: [{port: dns, protocol: UDP}]}]
`

// testPolicy needs the familyPods, and the hosts of Services that lead to the server.
func (n networkNode) testPolicy(t *testing.T, hosts ...string) {
	t.Helper()
	web, err := n.cluster.Pods(within(t, bound), "net", "app=web")
	testkit.Must(t, err)
	for _, addr := range web[0].Status.PodIPs {
		hosts = append(hosts, net.JoinHostPort(addr.IP, "8080"))
	}
	n.apply(t, familyPolicy, "nobody")
	for _, host := range hosts {
		n.awaitOutput(t, "Client.Timeout", "exec", "-n", "net", "client", "--", "toolbox", "wget", "-timeout", "300ms", "http://"+host)
	}
	n.apply(t, familyPolicy, "client")
	for _, host := range hosts {
		n.awaitWget(t, "http://"+host, "pod=web")
	}
}
