package networks

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/acmetest"
)

// workloads run on every node.
const workloads = `apiVersion: v1
kind: List
items:
- apiVersion: apps/v1
  kind: DaemonSet
  metadata: {name: web}
  spec:
    selector: {matchLabels: {app: web}}
    template:
      metadata: {labels: {app: web}}
      spec: {containers: [{name: web, image: "holt.local/whoami:1"}, {name: client, image: "holt.local/toolbox:1", args: [sleep]}]}
- apiVersion: v1
  kind: Service
  metadata: {name: web}
  spec: {type: LoadBalancer, selector: {app: web}, ports: [{port: 8000, targetPort: 8080, nodePort: 30800}]}
`

const healthy = "The cluster is healthy"

type pod struct{ name, ip string }

// awaitNodes waits until the cluster has that many nodes, and all are ready.
func (m *machine) awaitNodes(t *testing.T, nodes int) {
	m.awaitKubectl(t, fmt.Sprintf(`^(True){%d}$`, nodes), "get", "nodes", `-o=jsonpath={range .items[*]}{.status.conditions[?(@.type=="Ready")].status}{end}`)
}

// deploy runs a pod on each node, and returns the pods once they are ready.
func (m *machine) deploy(t *testing.T, nodes int) (pods []pod) {
	m.awaitNodes(t, nodes)
	file := filepath.Join(t.TempDir(), "workloads.yaml")
	testkit.Must(t, os.WriteFile(file, []byte(workloads), 0o600))
	m.kubectl(t, "apply", "-f", file)
	m.awaitKubectl(t, fmt.Sprintf("^%d$", nodes), "get", "daemonset/web", "-o=jsonpath={.status.numberReady}")
	for line := range strings.Lines(m.kubectl(t, "get", "pods", `-o=jsonpath={range .items[*]}{.metadata.name} {.status.podIP}{"\n"}{end}`)) {
		name, ip, _ := strings.Cut(strings.TrimSpace(line), " ")
		pods = append(pods, pod{name, ip})
	}
	return pods
}

// fetch makes a request from inside a pod, which also takes kubectl exec.
func (m *machine) fetch(from pod, url string) (string, error) {
	return m.run(m.programs.Kubectl, "exec", from.name, "-c", "client", "--", "toolbox", "wget", url)
}

// largeRequest needs full-size packets.
func largeRequest(to pod) string {
	return "http://" + to.ip + ":8080/?padding=" + strings.Repeat("x", 8000)
}

// checkFullNodes checks that every node can do everything.
func (m *machine) checkFullNodes(t *testing.T, pods []pod) {
	for _, from := range pods {
		for _, to := range pods {
			await(t, to.name, func() (string, error) { return m.fetch(from, largeRequest(to)) })
		}
		await(t, "web-", func() (string, error) { return m.fetch(from, "http://web:8000") })
		// Only the API's own TLS handshake leads to this error, because the image has no CA.
		await(t, "x509: ", func() (string, error) {
			out, _ := m.fetch(from, "https://kubernetes.default")
			return out, nil
		})
		m.awaitKubectl(t, "listening", "logs", from.name, "-c", "web")
		m.awaitKubectl(t, from.name, "top", "pod", from.name)
	}
}

// useACME gives the cluster an ACME server, for which all names resolve to the address. It returns that server's roots.
func (m *machine) useACME(t *testing.T, address string) *x509.CertPool {
	resolve := func(string) netip.Addr { return netip.MustParseAddr(address) }
	ca := acmetest.Start(t, acmetest.Options{Address: netip.MustParseAddr(outsider), Resolve: resolve, HTTPPort: 80, TLSPort: 443})
	settings := ca.Settings()
	create := []string{"create", "secret", "generic", settings.Name, "-n", settings.Namespace}
	for key, value := range settings.Data {
		create = append(create, "--from-literal="+key+"="+string(value))
	}
	m.kubectl(t, create...)
	return ca.Roots
}

// checkOnline gives the Service a site with a certificate from an ACME server, and checks both from outside at exactly these addresses.
func (m *machine) checkOnline(t *testing.T, addresses ...string) {
	roots := m.useACME(t, addresses[0])
	m.kubectl(t, "create", "ingress", "web", "--rule=shop.example.test/*=web:8000,tls=shop")
	for _, object := range []string{"ingress/web", "service/web"} {
		await(t, "^"+regexp.QuoteMeta(fmt.Sprint(slices.Sorted(slices.Values(addresses))))+"$", func() (string, error) {
			out, err := m.run(m.programs.Kubectl, "get", object, "-o=jsonpath={.status.loadBalancer.ingress[*].ip}")
			return fmt.Sprint(slices.Sorted(strings.FieldsSeq(out))), err
		})
	}
	for _, address := range addresses {
		for _, url := range []string{"https://shop.example.test:443", "http://shop.example.test:8000", "http://shop.example.test:30800"} {
			await(t, "web-", func() (string, error) { return get(address, url, &tls.Config{RootCAs: roots}) })
		}
	}
}

// get makes a request from outside, as if the URL's host resolved to the address.
func get(address, url string, config *tls.Config) (string, error) {
	dial := func(ctx context.Context, network, hostPort string) (net.Conn, error) {
		_, port, _ := net.SplitHostPort(hostPort) // net/http always passes a port
		return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(address, port))
	}
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DialContext: dial, TLSClientConfig: config, DisableKeepAlives: true}}
	response, err := client.Get(url)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

// issueKubeconfig returns the path of a kubeconfig for an administrator's laptop.
func (m *machine) issueKubeconfig(t *testing.T) string {
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	if out, err := m.run(m.programs.Holt, "kubeconfig", "--user", "ann", "--role", "cluster-admin", "--file", kubeconfig); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return kubeconfig
}

// laptop returns a function that runs kubectl outside, with a kubeconfig that this server has issued.
func (m *machine) laptop(t *testing.T) func(args ...string) (string, error) {
	kubeconfig := m.issueKubeconfig(t)
	here := func(start func() error) error { return start() }
	return func(args ...string) (string, error) {
		return runWith(kubeconfig, here, m.programs.Kubectl, append(args, "--request-timeout=5s")...)
	}
}
