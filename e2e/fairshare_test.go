package e2e

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/holtapi/logsapi"
	"github.com/holt-project/holt/internal/holtapi/planapi"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/internal/testkit"
)

const consoleStreamPath = "/holt/v1/console/live"

// hog is a namespace whose service accounts keep every seat that they get.
type hog struct {
	url            string
	loops          sync.WaitGroup
	consoles, logs atomic.Int32 // open streams
}

// addAccount starts the requests of one service account. Twelve accounts together exceed each limit.
func (h *hog) addAccount(ctx context.Context, t *testing.T, config *tls.Config, token string) {
	config = config.Clone()
	config.Certificates = nil
	config.GetClientCertificate = nil
	// With the small window, a response of 100 KB stalls.
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: config, ForceAttemptHTTP2: true, DisableCompression: true,
		HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 16 << 10}}}
	t.Cleanup(client.CloseIdleConnections)
	send := func(method, path string, use func(context.Context, io.Reader)) {
		// The request is replaced before the server would cut it off.
		ctx, cancel := context.WithTimeout(ctx, 50*time.Second)
		defer cancel()
		var body io.Reader
		if method == http.MethodPost {
			unfinished, writer := io.Pipe()
			context.AfterFunc(ctx, func() { _ = writer.CloseWithError(ctx.Err()) })
			body = unfinished
		}
		req, err := http.NewRequestWithContext(ctx, method, h.url+path, body)
		if err != nil {
			t.Error(err)
			return
		}
		req.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}}
		resp, err := client.Do(req)
		if err != nil {
			return // the test checks that enough requests succeed
		}
		defer resp.Body.Close()
		if resp.StatusCode == http.StatusOK {
			use(ctx, resp.Body)
		}
	}
	keep := func(n int, method, path string, use func(context.Context, io.Reader)) {
		for range n {
			h.loops.Go(func() {
				for ctx.Err() == nil {
					send(method, path, use)
					sleep.For(ctx, time.Second)
				}
			})
		}
	}
	follow := func(open *atomic.Int32) func(context.Context, io.Reader) {
		return func(_ context.Context, stream io.Reader) {
			open.Add(1)
			defer open.Add(-1)
			_, _ = io.Copy(io.Discard, stream)
		}
	}
	leaveUnread := func(ctx context.Context, _ io.Reader) { <-ctx.Done() }

	send(http.MethodGet, "/version", func(context.Context, io.Reader) {}) // opens the connection that all requests share
	keep(24, http.MethodGet, consoleStreamPath+"?namespace=hog", follow(&h.consoles))
	keep(12, http.MethodGet, logsapi.Path+"?app=hog/deployment/none&follow=true", follow(&h.logs))
	keep(48, http.MethodGet, "/api/v1/namespaces/hog/configmaps/large", leaveUnread)
	keep(92, http.MethodPost, "/api/v1/namespaces/hog/configmaps", leaveUnread)
	keep(1, http.MethodPost, planapi.Path, leaveUnread)
}

// awaitFull waits until the namespace has all seats for reads, writes, consoles and logs.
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
		consoles := h.consoles.Load()
		logs := h.logs.Load()
		if reads < 512 || writes < 1024 || consoles < 256 || logs < 128 {
			return fmt.Errorf("it has %d reads, %d writes, %d consoles and %d logs", reads, writes, consoles, logs)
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

// TestANamespaceGetsOnlyItsShare lets the service accounts of one namespace take every seat for reads, writes, plans, consoles
// and logs. Another namespace and the administrator must still be able to work.
func TestANamespaceGetsOnlyItsShare(t *testing.T) {
	sideBySide(t, medium)
	c := ownCluster(t, harness.Size{Servers: 1, Agents: 1})
	config, err := c.Identity().ClientTLS()
	testkit.Must(t, err)
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: config.Clone(), ForceAttemptHTTP2: true}}
	defer client.CloseIdleConnections()
	server := harness.URL(c.Servers()[0])

	owner := tenant{t, c, client}
	owner.enter("hog")
	testkit.Must(t, owner.create("hog", "configmaps", "metadata: {name: large}, data: {a: "+strings.Repeat("x", 100_000)+"}"))
	kubectl(t, c, "create", "rolebinding", "-n", "hog", "accounts", "--clusterrole=edit", "--group=system:serviceaccounts:hog")
	var tokens []string
	for i := range 12 {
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
	h.awaitFull(t, c)

	manifest := t.TempDir() + "/whoami.yaml"
	testkit.Must(t, writeWhoami(manifest, "nodePort: 30080", "", "replicas: 3", "replicas: 1"))
	work := func(t *testing.T, namespace, kubeconfig, user string) {
		holt(t, "deploy", manifest, "--yes", "-n", namespace, "--kubeconfig", kubeconfig)
		// These are more streams than the reserves have, so the server must evict some.
		for range 12 {
			openStream(t, client, server+logsapi.Path+"?follow=true&app="+namespace+"/deployment/whoami", user, "listening on")
		}
		for range 24 {
			openStream(t, client, server+consoleStreamPath+"?namespace="+namespace, user, namespace+"/deployment/whoami")
		}
	}
	t.Run("another namespace", func(t *testing.T) {
		testkit.Must(t, c.NewNamespace(within(t, bound), "shop"))
		kubeconfig := t.TempDir() + "/kubeconfig"
		holt(t, "kubeconfig", "--user", "ann", "--role", "admin", "-n", "shop", "--file", kubeconfig, "--kubeconfig", c.Local.Kubeconfig())
		work(t, "shop", kubeconfig, "ann")
	})
	h.awaitFull(t, c)
	t.Run("the administrator", func(t *testing.T) {
		testkit.Must(t, c.NewNamespace(within(t, bound), "tools"))
		work(t, "tools", c.Local.Kubeconfig(), "")
	})
	h.awaitFull(t, c)
}
