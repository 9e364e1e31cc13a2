package e2e

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/sites/ingress/ingresstest"
	"github.com/holt-project/holt/internal/testkit"
)

// TestSite types the commands of docs/network/ingress.md, and then changes the site under load.
func TestSite(t *testing.T) {
	sideBySide(t, short)
	c := ownCluster(t, harness.Size{Servers: 1, Agents: 2})
	api := c.At(c.Servers()[0].Name)
	first := c.Agents()[0]
	second := c.Agents()[1]
	ingresses := networkingv1.SchemeGroupVersion.WithResource("ingresses")
	await := func(what string, probe func(context.Context) error) {
		t.Helper()
		testkit.Must(t, harness.Await(within(t, bound), what, probe))
	}
	awaitStatus := func(want ...string) {
		t.Helper()
		testkit.Must(t, harness.AwaitCommand(within(t, bound), "the status", func(ctx context.Context) error {
			out, err := c.Kubectl(ctx, "get", "ingress", "site", "-o", "jsonpath={.status.loadBalancer.ingress[*].ip}")
			if !slices.Equal(strings.Fields(out), slices.Sorted(slices.Values(want))) {
				return errors.Join(err, fmt.Errorf("it has %q, want %q", out, want))
			}
			return nil
		}))
	}
	awaitFree := func(node string) {
		t.Helper()
		await("a free port", func(ctx context.Context) error {
			if err := newSiteClient(node).once(ctx, "site.example", ""); !errors.Is(err, syscall.ECONNREFUSED) {
				return fmt.Errorf("the result is %v", err)
			}
			return nil
		})
	}

	awaitFree(first.Address)
	page := openPage(t, c, "network/ingress.md")
	page.typeSection("A first site")
	awaitStatus(first.Address, second.Address)

	stopFirst := loadSite(t, first.Address)
	stopSecond := loadSite(t, second.Address)
	for i := range 5 {
		host := fmt.Sprintf("v%d.example", i)
		secret := ingresstest.Certificate(t, "site-tls", host, "site.example")
		secrets := corev1.SchemeGroupVersion.WithResource("secrets")
		if i == 0 {
			testkit.Must(t, api.Create(within(t, bound), secrets, secret))
		} else {
			testkit.Must(t, api.Update(within(t, bound), secrets, secret, ""))
		}
		patch := fmt.Sprintf(`[{"op":"copy","from":"/spec/rules/0","path":"/spec/rules/1"},{"op":"replace","path":"/spec/rules/1/host","value":%q}]`, host)
		testkit.Must(t, api.Patch(within(t, bound), ingresses, "default", "site", "", types.JSONPatchType, []byte(patch), &networkingv1.Ingress{}))
		for _, node := range c.Agents() {
			await("the new route", func(ctx context.Context) error { return newSiteClient(node.Address).once(ctx, host, "") })
		}
		for _, node := range c.Agents() {
			testkit.Must(t, newSiteClient(node.Address).once(within(t, bound), "site.example", host))
		}
	}
	kubectl(t, c, "cordon", first.Name)
	awaitStatus(second.Address)
	kubectl(t, c, "uncordon", first.Name)
	awaitStatus(first.Address, second.Address)
	stopFirst()

	testkit.Must(t, c.Local.Stop(within(t, bound), first.Name))
	awaitStatus(second.Address)
	testkit.Must(t, c.Local.Start(within(t, bound), first.Name))
	awaitStatus(first.Address, second.Address)
	testkit.Must(t, newSiteClient(first.Address).once(within(t, bound), "site.example", "v4.example"))
	stopSecond()

	page.typeSection("Settings")
	awaitStatus(first.Address)
	awaitFree(second.Address)
	kubectl(t, c, "delete", "ingress", "site")
	awaitFree(first.Address)
	out, _ := exec.CommandContext(within(t, bound), programs.Holt, "why", "ingress/site", "--probe=false", "--kubeconfig", c.Local.Kubeconfig()).CombinedOutput()
	if !strings.Contains(string(out), `"site" not found`) {
		t.Errorf("holt why says: %s", out)
	}
}

// A server keeps the sockets of its agent as systemd does, so no connection is refused while the agent restarts.
func TestSiteOutlivesItsAgent(t *testing.T) {
	sideBySide(t, short)
	c := ownCluster(t, harness.Size{Servers: 1, Combined: true})
	host := c.Servers()[0]
	testkit.Must(t, c.API.Create(within(t, bound), networkingv1.SchemeGroupVersion.WithResource("ingresses"),
		ingresstest.New("site", "default none", "permanent-redirect: /moved")))
	get := func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, nodeURL(host, 80), nil)
		testkit.Must(t, err)
		resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusMovedPermanently {
			return errors.New(resp.Status)
		}
		return nil
	}
	testkit.Must(t, harness.Await(within(t, bound), "the site answers", get))
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		child, err := exec.Command("pgrep", "--parent", strconv.Itoa(host.PID), "--full", "agent --token-file").Output()
		testkit.Must(t, err)
		agent, err := strconv.Atoi(strings.TrimSpace(string(child)))
		testkit.Must(t, err)
		stop := func() {}
		if signal == syscall.SIGTERM {
			stop = postOnLastingConnections(t, nodeURL(host, 80))
		}
		testkit.Must(t, syscall.Kill(agent, signal))
		testkit.Must(t, harness.Await(within(t, bound), "the agent has ended", func(context.Context) error {
			if syscall.Kill(agent, 0) == nil {
				return errors.New("it runs")
			}
			return nil
		}))
		testkit.Must(t, get(within(t, bound)))
		stop()
	}
	kubectl(t, c, "delete", "ingress", "site")
	testkit.Must(t, harness.Await(within(t, bound), "the stored socket is closed", func(ctx context.Context) error {
		if err := get(ctx); !errors.Is(err, syscall.ECONNREFUSED) {
			return fmt.Errorf("the result is %v", err)
		}
		return nil
	}))
}

// postOnLastingConnections sends requests that clients do not repeat, by HTTP/1.1 and HTTP/2. Every failure fails the test.
func postOnLastingConnections(t *testing.T, url string) (stop func()) {
	var wg sync.WaitGroup
	var stopped atomic.Bool
	stop = func() {
		stopped.Store(true)
		wg.Wait()
	}
	t.Cleanup(stop)
	for _, http2 := range []bool{false, true} {
		transport := &http.Transport{Protocols: new(http.Protocols), ResponseHeaderTimeout: bound}
		transport.Protocols.SetHTTP1(!http2)
		transport.Protocols.SetUnencryptedHTTP2(http2)
		req, err := http.NewRequest(http.MethodPost, url, nil)
		testkit.Must(t, err)
		post := func() bool {
			resp, err := transport.RoundTrip(req.Clone(req.Context()))
			if err == nil {
				defer resp.Body.Close()
				_, err = io.Copy(io.Discard, resp.Body)
				if resp.StatusCode >= http.StatusInternalServerError {
					err = errors.New(resp.Status)
				}
			}
			if err != nil {
				t.Errorf("a request by %v was lost: %v", transport.Protocols, err)
			}
			return err == nil
		}
		post()
		wg.Go(func() {
			defer transport.CloseIdleConnections()
			for post() && !stopped.Load() {
				time.Sleep(5 * time.Millisecond)
			}
		})
	}
	return stop
}

// siteClient sends all requests to port 443 of one node.
type siteClient struct {
	transport *http.Transport
	dials     atomic.Int32
}

func newSiteClient(node string) *siteClient {
	c := &siteClient{}
	c.transport = &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: true,
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			c.dials.Add(1)
			return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(node, "443"))
		}}
	return c
}

// get wants the answer of a pod, and a certificate with the common name unless that is "".
func (c *siteClient) get(ctx context.Context, host, commonName string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+host+"/", nil)
	if err != nil {
		return err
	}
	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if name := resp.TLS.PeerCertificates[0].Subject.CommonName; !strings.HasPrefix(string(body), "pod=") || commonName != "" && name != commonName {
		return fmt.Errorf("%s with the certificate %q: %s", resp.Status, name, body)
	}
	return err
}

func (c *siteClient) once(ctx context.Context, host, commonName string) error {
	defer c.transport.CloseIdleConnections()
	return c.get(ctx, host, commonName)
}

// loadSite sends requests over one lasting connection and over new connections. Every failure fails the test.
func loadSite(t *testing.T, node string) (stop func()) {
	var wg sync.WaitGroup
	var stopped atomic.Bool
	wg.Go(func() {
		lasting := newSiteClient(node)
		defer lasting.transport.CloseIdleConnections()
		for ; !stopped.Load(); time.Sleep(5 * time.Millisecond) {
			ctx, cancel := context.WithTimeout(context.Background(), bound)
			err := errors.Join(lasting.get(ctx, "site.example", ""), newSiteClient(node).once(ctx, "site.example", ""))
			cancel()
			if err != nil || lasting.dials.Load() > 1 {
				t.Errorf("load on %s: %v; the lasting client dialled %d times", node, err, lasting.dials.Load())
				return
			}
		}
	})
	stop = func() {
		stopped.Store(true)
		wg.Wait()
	}
	t.Cleanup(stop)
	return stop
}
