package e2e

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/internal/testkit"
)

const consoleStreamPath = "/holt/v1/console/live"

// The twelve accounts together try to open 32,472 watches. With 384 consoles and logs, that exceeds the 32,768 streams of a server.
const (
	hogAccounts           = 12
	connectionsPerAccount = 11
	watchesPerConnection  = 246
)

// hog is a namespace whose service accounts keep every seat that they get.
type hog struct {
	url                     string
	loops                   sync.WaitGroup
	consoles, logs, watches atomic.Int32 // open streams
}

// hogConnection is one HTTP/2 connection of a service account.
type hogConnection struct {
	t      *testing.T
	hog    *hog
	client *http.Client
	token  string
}

// hogRequest is a request that holds a seat.
type hogRequest struct {
	method, path string
	// open counts the responses that are being read. If it is nil, the response stays unread, and the request is replaced just
	// before the server would cut it off.
	open *atomic.Int32
}

// connect opens a connection without the administrator's certificate. Its window is so small that a response of 100 KB stalls.
func (h *hog) connect(ctx context.Context, t *testing.T, config *tls.Config, token string) hogConnection {
	config = config.Clone()
	config.Certificates = nil
	config.GetClientCertificate = nil
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: config, ForceAttemptHTTP2: true, DisableCompression: true,
		HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 16 << 10}}}
	t.Cleanup(client.CloseIdleConnections)
	connection := hogConnection{t, h, client, token}
	connection.send(ctx, hogRequest{http.MethodGet, "/version", new(atomic.Int32)})
	return connection
}

// send returns when the request is over. A POST never finishes its body.
func (c hogConnection) send(ctx context.Context, r hogRequest) {
	if r.open == nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, 50*time.Second)
		defer cancel()
	}
	var body io.Reader
	if r.method == http.MethodPost {
		unfinished, writer := io.Pipe()
		context.AfterFunc(ctx, func() { _ = writer.CloseWithError(ctx.Err()) })
		body = unfinished
	}
	req, err := http.NewRequestWithContext(ctx, r.method, c.hog.url+r.path, body)
	if err != nil {
		c.t.Error(err)
		return
	}
	req.Header = http.Header{"Authorization": {"Bearer " + c.token}, "Content-Type": {"application/json"}}
	resp, err := c.client.Do(req)
	if err != nil {
		return // the test checks that enough requests succeed
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return
	}
	if r.open == nil {
		<-ctx.Done()
		return
	}
	r.open.Add(1)
	defer r.open.Add(-1)
	_, _ = io.Copy(io.Discard, resp.Body)
}

// keep sends count requests at once, and repeats each one that is rejected or closed.
func (c hogConnection) keep(ctx context.Context, count int, r hogRequest) {
	for range count {
		c.hog.loops.Go(func() {
			for ctx.Err() == nil {
				c.send(ctx, r)
				sleep.For(ctx, time.Second)
			}
		})
	}
}

// addWatches opens a connection, and keeps as many watches on it as it can carry.
func (h *hog) addWatches(ctx context.Context, t *testing.T, config *tls.Config, token string) {
	c := h.connect(ctx, t, config, token)
	c.keep(ctx, watchesPerConnection, hogRequest{http.MethodGet, "/api/v1/namespaces/hog/limitranges?watch=true", &h.watches})
}

// addAccount starts the other requests of one service account. Twelve accounts together exceed each limit.
func (h *hog) addAccount(ctx context.Context, t *testing.T, config *tls.Config, token string) {
	c := h.connect(ctx, t, config, token)
	c.keep(ctx, 24, hogRequest{http.MethodGet, consoleStreamPath + "?namespace=hog", &h.consoles})
	c.keep(ctx, 12, hogRequest{http.MethodGet, holtapi.PathLogs + "?app=hog/deployment/none&follow=true", &h.logs})
	c.keep(ctx, 48, hogRequest{http.MethodGet, "/api/v1/namespaces/hog/configmaps/large", nil})
	c.keep(ctx, 92, hogRequest{http.MethodPost, "/api/v1/namespaces/hog/configmaps", nil})
	c.keep(ctx, 1, hogRequest{http.MethodPost, holtapi.PathPlan, nil})
}

// awaitConsolesAndLogs waits until the namespace has all streams of these kinds. They count as watches too, so they must come first.
func (h *hog) awaitConsolesAndLogs(t *testing.T) {
	t.Helper()
	testkit.Must(t, harness.Await(within(t, bound), "one namespace has every console and log stream", func(context.Context) error {
		consoles := h.consoles.Load()
		logs := h.logs.Load()
		if consoles < 256 || logs < 128 {
			return fmt.Errorf("it has %d consoles and %d logs", consoles, logs)
		}
		return nil
	}))
}

// awaitFull waits until the namespace has all seats for reads, writes and streams.
func (h *hog) awaitFull(t *testing.T, c *harness.Cluster) {
	t.Helper()
	testkit.Must(t, harness.AwaitCommand(within(t, bound), "one namespace has every seat", func(ctx context.Context) error {
		metrics, err := c.Kubectl(ctx, "get", "--raw", "/metrics")
		if err != nil {
			return err
		}
		inFlight := func(kind string) int {
			match := regexp.MustCompile(`(?m)^apiserver_current_inflight_requests\{.*"` + kind + `".*\} (\d+)$`).FindStringSubmatch(metrics)
			if match == nil {
				t.Fatalf("the metrics have no count of %s requests", kind)
			}
			n, err := strconv.Atoi(match[1])
			testkit.Must(t, err)
			return n
		}
		reads := inFlight("readOnly")
		writes := inFlight("mutating")
		streams := h.watches.Load() + h.consoles.Load() + h.logs.Load()
		// Each account's unfinished plan may hold a stream too, which the client cannot see because no response has begun.
		if reads < 512 || writes < 1024 || streams < 32_768-hogAccounts {
			return fmt.Errorf("it has %d reads, %d writes and %d streams", reads, writes, streams)
		}
		return nil
	}))
}

// openStream reads a stream up to a message that contains want. The stream stays open until the test ends. An empty user
// stands for the administrator.
func openStream(t *testing.T, client *http.Client, url, user, want string) {
	t.Helper()
	req, err := http.NewRequestWithContext(within(t, bound), http.MethodGet, url, nil)
	testkit.Must(t, err)
	if user != "" {
		req.Header.Set("Impersonate-User", user)
	}
	resp, err := client.Do(req)
	testkit.Must(t, err)
	t.Cleanup(func() { resp.Body.Close() })
	messages := bufio.NewReader(resp.Body)
	for {
		message, err := messages.ReadString('\n')
		if err != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("%s has no message with %q: %s, %v: %.300s", url, want, resp.Status, err, message)
		}
		if strings.Contains(message, want) {
			return
		}
	}
}

// neighborApp needs an image, a volume and a node port. Its arguments are the namespace and the spec of the claim.
const neighborApp = `apiVersion: apps/v1
kind: Deployment
metadata: {name: whoami}
spec:
  selector: {matchLabels: {app: whoami}}
  template:
    metadata: {labels: {app: whoami}}
    spec:
      containers:
      - name: whoami
        image: holt.local/%s/whoami:1
        readinessProbe: {httpGet: {path: /healthz, port: 8080}, periodSeconds: 1, timeoutSeconds: 5}
        volumeMounts: [{name: data, mountPath: /data}]
      volumes:
      - name: data
        ephemeral: {volumeClaimTemplate: {spec: {%s}}}
---
apiVersion: v1
kind: Service
metadata: {name: whoami}
spec:
  type: NodePort
  selector: {app: whoami}
  ports: [{port: 80, targetPort: 8080}]
`

// TestANamespaceGetsOnlyItsShare lets one namespace take all that it can get: its shares of the images, of the node's disk and of
// the node ports, and every seat for reads, writes, plans, consoles, logs and watches. Another namespace and the administrator
// must still be able to deploy an app with an image, a volume and a node port, follow its logs and open the console.
func TestANamespaceGetsOnlyItsShare(t *testing.T) {
	alone(t)
	c := ownCluster(t, harness.Size{Servers: 1, Agents: 1, AgentFlags: roomyAgents,
		ServerFlags: map[string]string{"image-quota": fmt.Sprint(hogImageQuota, "Mi")}})
	_, err := c.MoveToDisks(within(t, bound), hogDiskSize<<20, c.Agents()...)
	testkit.Must(t, err)
	config, err := c.Identity().ClientTLS()
	testkit.Must(t, err)
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: config.Clone(), ForceAttemptHTTP2: true}}
	defer client.CloseIdleConnections()
	server := harness.URL(c.Servers()[0])
	for _, namespace := range []string{"shop", "tools"} {
		testkit.Must(t, c.NewNamespace(within(t, bound), namespace))
	}

	owner := tenant{t, c, client}
	owner.enter("hog")
	owner.fillImageShare("hog")
	owner.fillVolumeShare("hog")
	owner.fillNodePorts("hog")
	testkit.Must(t, owner.create("hog", "configmaps", "metadata: {name: large}, data: {a: "+strings.Repeat("x", 100_000)+"}"))
	kubectl(t, c, "create", "rolebinding", "-n", "hog", "accounts", "--clusterrole=edit", "--group=system:serviceaccounts:hog")
	var tokens []string
	for i := range hogAccounts {
		name := fmt.Sprint("s", i)
		testkit.Must(t, owner.create("hog", "serviceaccounts", "metadata: {name: "+name+"}"))
		tokens = append(tokens, strings.TrimSpace(kubectl(t, c, "create", "token", "-n", "hog", name)))
	}
	h := &hog{url: server}
	ctx, stop := context.WithCancel(t.Context())
	defer h.loops.Wait()
	defer stop()
	for _, token := range tokens {
		h.addAccount(ctx, t, config, token)
	}
	h.awaitConsolesAndLogs(t)
	for _, token := range tokens {
		for range connectionsPerAccount {
			h.addWatches(ctx, t, config, token)
		}
	}
	h.awaitFull(t, c)

	work := func(t *testing.T, namespace, kubeconfig, user string) {
		manifest := t.TempDir() + "/whoami.yaml"
		testkit.Must(t, os.WriteFile(manifest, fmt.Appendf(nil, neighborApp, namespace, sizedClaimSpec(16)), 0o600))
		holt(t, "push", programs.Images+"/whoami.tar", "-n", namespace, "--kubeconfig", kubeconfig)
		holt(t, "deploy", manifest, "--yes", "-n", namespace, "--kubeconfig", kubeconfig)
		// These are more streams than the reserves have, so the server must evict some.
		for range 12 {
			openStream(t, client, server+holtapi.PathLogs+"?follow=true&app="+namespace+"/deployment/whoami", user, "listening on")
		}
		for range 24 {
			openStream(t, client, server+consoleStreamPath+"?namespace="+namespace, user, namespace+"/deployment/whoami")
		}
	}
	t.Run("another namespace", func(t *testing.T) {
		work(t, "shop", namespaceAdmin(t, c, "shop", "ann"), "ann")
	})
	h.awaitFull(t, c)
	t.Run("the administrator", func(t *testing.T) {
		work(t, "tools", c.Local.Kubeconfig(), "")
	})
	h.awaitFull(t, c)
}
