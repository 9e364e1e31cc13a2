package e2e

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mholt/acmez/v3/acme"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/cli/clusterstatus"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/localcluster"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/acmetest"
)

const acmeHosts = 100

const acmeIngress = `---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: site-%[1]d}
spec:
  ingressClassName: holt
  tls: [{hosts: [site-%[1]d.test], secretName: site-%[1]d}]
  rules:
  - host: site-%[1]d.test
    http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: whoami, port: {number: 80}}}}]}
`

// acmeGateway has no listener on port 80, so it needs tls-alpn-01.
const acmeGateway = `
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: secure}
spec:
  gatewayClassName: holt
  listeners:
  - {name: plain, protocol: HTTPS, port: 443, hostname: gateway.test, tls: {certificateRefs: [{name: gateway}]}}
  - {name: wild, protocol: HTTPS, port: 443, hostname: "*.wild.test", tls: {certificateRefs: [{name: wild}]}}
`

// acmeConsole only asks for a certificate, so it has no backend.
const acmeConsole = `
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: console}
spec:
  tls: [{hosts: [console.test], secretName: console}]
  rules: [{host: console.test}]
`

// acmeScenario is a cluster with a CA in its network.
type acmeScenario struct {
	c  *harness.Cluster
	ca *acmetest.CA
	// inDNS is how many of the agents the hosts point to.
	inDNS atomic.Uint32
}

func TestACME(t *testing.T) {
	sideBySide(t, long)
	s := &acmeScenario{c: ownCluster(t, harness.Size{Servers: 3, Agents: 3,
		ServerFlags: map[string]string{"console-host": "console.test", "console-tls-secret": "acme/console"}})}
	s.inDNS.Store(3)
	address, err := s.c.Gateway()
	testkit.Must(t, err)
	s.ca = acmetest.Start(t, acmetest.Options{Address: address, HTTPPort: 80, TLSPort: 443, Resolve: func(host string) netip.Addr {
		return netip.MustParseAddr(s.c.Agents()[crc32.ChecksumIEEE([]byte(host))%s.inDNS.Load()].Address)
	}})
	_ = t.Run("orders during faults", s.ordersDuringFaults) && t.Run("renewal under load", s.renewalUnderLoad) &&
		t.Run("gateway", s.gateway) && t.Run("wildcard", s.wildcard) && t.Run("console", s.console) && t.Run("status", s.status)
}

func (s *acmeScenario) ordersDuringFaults(t *testing.T) {
	c := s.c
	agents := c.Agents()
	whoamiIn(t, c, "acme", 0)
	var manifest strings.Builder
	for i := range acmeHosts {
		fmt.Fprintf(&manifest, acmeIngress, i)
	}
	s.create(t, manifest.String())
	for _, agent := range agents {
		testkit.Must(t, harness.Await(within(t, bound), agent.Name+" presents a self-signed certificate", func(ctx context.Context) error {
			err := s.handshake(ctx, agent.Address+":443", "site-0.test")
			if _, ok := errors.AsType[*tls.CertificateVerificationError](err); !ok {
				return fmt.Errorf("the handshake ends with: %v", err)
			}
			return nil
		}))
	}
	secrets := corev1.SchemeGroupVersion.WithResource("secrets")
	unaccepted := s.ca.Settings()
	delete(unaccepted.Data, "accept-terms")
	if err := c.API.Create(t.Context(), secrets, unaccepted); err == nil || !strings.Contains(err.Error(), "accept-terms") {
		t.Fatalf("settings without the terms: %v", err)
	}
	requests := 0
	s.ca.Intercept(func(w http.ResponseWriter, _ *http.Request) bool {
		requests++
		if requests%50 == 0 {
			acmetest.Problem(w, http.StatusInternalServerError, "serverInternal")
		}
		return requests%50 == 0
	})
	before, err := c.AwaitSameState(within(t, bound))
	testkit.Must(t, err)
	testkit.Must(t, c.API.Create(t.Context(), secrets, s.ca.Settings()))

	for round := range 2 {
		s.awaitIssued(t, 10+40*round)
		leader, err := c.Leader(within(t, bound))
		testkit.Must(t, err)
		testkit.Must(t, c.Local.Kill(within(t, bound), leader))
		s.awaitIssued(t, 30+40*round)
		testkit.Must(t, c.Local.Start(within(t, bound), leader))
		// The DNS records leave the agent. So a host fails at most twice, and never gets a pause of minutes.
		s.inDNS.Store(uint32(2 - round))
		testkit.Must(t, c.Local.Kill(within(t, bound), agents[2-round].Name))
	}
	s.awaitIssued(t, acmeHosts)
	for _, agent := range agents[1:] {
		testkit.Must(t, c.Local.Start(within(t, bound), agent.Name))
	}
	for i := range acmeHosts {
		s.awaitTrusted(t, fmt.Sprintf("site-%d.test", i), s.c.Agents(), "443")
	}
	after, err := c.AwaitSameState(within(t, bound))
	testkit.Must(t, err)
	// A leader may die between the CA's answer and its own write. That loses one order, and no certificate.
	got := s.ca.Counts()
	elections := int(after.Term - before.Term)
	t.Logf("after %d elections the CA has seen %+v", elections, got)
	if got.Accounts != 1 || got.Certificates != acmeHosts || got.Orders > acmeHosts+got.InvalidOrders+elections || got.BadNonces == 0 {
		t.Error("want one account, one certificate for each host, no needless order, and refused nonces")
	}
}

func (s *acmeScenario) renewalUnderLoad(t *testing.T) {
	const host = "site-0.test"
	for _, agent := range s.c.Agents() {
		testkit.Must(t, s.c.AwaitNode(within(t, bound), agent.Name, true))
	}
	kubectl(t, s.c, "scale", "-n", "acme", "deployment/whoami", "--replicas=1")
	var wg, renewed sync.WaitGroup
	defer wg.Wait()
	ctx, stop := context.WithTimeout(t.Context(), 2*bound)
	defer stop()
	var sent atomic.Int64
	var first string
	connect := func(keepAlive bool) *http.Transport {
		conns := &http.Transport{TLSClientConfig: &tls.Config{ServerName: host, RootCAs: s.ca.Roots}, DisableKeepAlives: !keepAlive, ForceAttemptHTTP2: keepAlive}
		t.Cleanup(conns.CloseIdleConnections)
		return conns
	}
	for _, agent := range s.c.Agents() {
		testkit.Must(t, harness.Await(ctx, agent.Name+" serves the site", func(ctx context.Context) (err error) {
			first, err = servedCertificate(ctx, connect(false), agent, host)
			return err
		}))
	}
	for _, agent := range s.c.Agents() {
		for _, keepAlive := range []bool{false, true} {
			conns := connect(keepAlive)
			_, err := servedCertificate(ctx, conns, agent, host)
			testkit.Must(t, err)
			renewed.Add(1)
			done := sync.OnceFunc(renewed.Done)
			wg.Go(func() {
				defer done()
				for range time.Tick(10 * time.Millisecond) {
					id, err := servedCertificate(ctx, conns, agent, host)
					sent.Add(1)
					switch {
					case ctx.Err() != nil:
						return
					case err != nil || keepAlive && id != first:
						t.Errorf("%s: a request failed, or a kept connection broke: %v", agent.Name, err)
						return
					case keepAlive || id != first:
						done()
					}
				}
			})
		}
	}
	s.ca.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path == acmetest.PathRenewalInfo+first {
			acmetest.RenewNow(w)
			return true
		}
		return false
	})
	kubectl(t, s.c, "annotate", "-n", "acme", "ingress/site-0", "holt.dev/acme-retry=1")
	renewed.Wait()
	if got := s.ca.Counts(); ctx.Err() != nil || got.Certificates != acmeHosts+1 || got.Replacements == 0 {
		t.Errorf("want one renewal on all nodes (%v); the CA has seen %+v", ctx.Err(), got)
	}
	t.Logf("%d requests during the renewal", sent.Load())
}

func (s *acmeScenario) gateway(t *testing.T) {
	s.create(t, acmeGateway)
	s.awaitTrusted(t, "gateway.test", s.c.Agents(), "443")
	testkit.Must(t, harness.AwaitCommand(within(t, bound), "the Gateway has an Event", func(ctx context.Context) error {
		if out, err := s.c.Kubectl(ctx, "events", "-n", "acme", "--for=gateway/secure"); !strings.Contains(out, "CertificateWildcard") {
			return fmt.Errorf("the Events are %q: %v", out, err)
		}
		return nil
	}))
	testkit.Must(t, harness.AwaitCommand(within(t, bound), "the listeners have conditions", func(ctx context.Context) error {
		out, err := s.c.Kubectl(ctx, "get", "-n", "acme", "gateway/secure", "-o",
			`jsonpath={.status.listeners[*].conditions[?(@.type=="holt.dev/CertificateIssued")].reason}`)
		if out != "Issued Wildcard" {
			return fmt.Errorf("the reasons are %q: %v", out, err)
		}
		return nil
	}))
}

func (s *acmeScenario) wildcard(t *testing.T) {
	secrets := corev1.SchemeGroupVersion.WithResource("secrets")
	if err := s.c.API.Create(t.Context(), secrets, s.ca.Names.Settings("home.test", "{home.test: {}}")); err == nil || !strings.Contains(err.Error(), "must list a namespace") {
		t.Fatalf("a domain without namespaces: %v", err)
	}
	testkit.Must(t, s.c.API.Create(t.Context(), secrets, s.ca.Names.Settings("home.test", "{home.test: {wildcard-namespaces: [acme]}}")))
	s.create(t, strings.ReplaceAll(fmt.Sprintf(acmeIngress, acmeHosts), fmt.Sprintf("site-%d.test", acmeHosts), `"*.home.test"`))
	s.awaitTrusted(t, "any.home.test", s.c.Agents(), "443")
	testkit.Must(t, harness.Await(within(t, bound), "the record is removed", func(context.Context) error {
		if left := s.ca.Names.TXT(); left != nil {
			return fmt.Errorf("the DNS has %v", left)
		}
		return nil
	}))
}

func (s *acmeScenario) console(t *testing.T) {
	s.create(t, acmeConsole)
	s.awaitTrusted(t, "console.test", s.c.Servers(), "6444")
}

// status ends with one server, which is not the server of the current context.
func (s *acmeScenario) status(t *testing.T) {
	text := holt(t, "status", "--all", "--kubeconfig", s.c.Local.Kubeconfig())
	t.Log("\n" + text)
	if !strings.Contains(text, "*.wild.test needs the DNS-01 challenge") {
		t.Error("the wildcard is not reported")
	}
	_, err := s.c.AwaitSameState(within(t, bound))
	testkit.Must(t, err)
	for _, server := range s.c.Servers()[:2] {
		testkit.Must(t, s.c.Local.Kill(within(t, bound), server.Name))
	}
	testkit.Must(t, harness.AwaitCommand(within(t, bound), "the loss of the majority is reported", func(context.Context) error {
		var r holtapi.Overview
		testkit.Must(t, json.Unmarshal([]byte(holt(t, "status", "-o", "json", "--kubeconfig", s.c.Local.Kubeconfig())), &r))
		text = clusterstatus.Text(&r, false)
		want := "ERROR    cluster (down): no leader: " + s.c.Servers()[2].Name + " can reach 1 of 3 voters"
		if !strings.HasPrefix(text, want) || r.Certificates.Healthy != acmeHosts+3 {
			return errors.New(text)
		}
		return nil
	}))
	t.Log("\n" + text)
}

func (s *acmeScenario) create(t *testing.T, manifest string) {
	t.Helper()
	file := t.TempDir() + "/sites.yaml"
	testkit.Must(t, os.WriteFile(file, []byte(manifest), 0o600))
	kubectl(t, s.c, "create", "-n", "acme", "--validate=false", "-f", file)
}

func (s *acmeScenario) awaitIssued(t *testing.T, n int) {
	t.Helper()
	testkit.Must(t, harness.Await(within(t, 2*bound), fmt.Sprintf("%d certificates are issued", n), func(context.Context) error {
		if got := s.ca.Counts(); got.Certificates < n {
			return fmt.Errorf("the CA has seen %+v", got)
		}
		return nil
	}))
}

func (s *acmeScenario) awaitTrusted(t *testing.T, host string, machines []localcluster.Host, port string) {
	t.Helper()
	for _, machine := range machines {
		testkit.Must(t, harness.Await(within(t, bound), machine.Name+" has the certificate of "+host, func(ctx context.Context) error {
			return s.handshake(ctx, machine.Address+":"+port, host)
		}))
	}
}

func (s *acmeScenario) handshake(ctx context.Context, address, host string) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	conn, err := (&tls.Dialer{Config: &tls.Config{ServerName: host, RootCAs: s.ca.Roots}}).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return conn.Close()
}

// servedCertificate gets the site's page, and returns the ARI identifier of the connection's certificate.
func servedCertificate(ctx context.Context, conns *http.Transport, agent localcluster.Host, host string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+agent.Address, nil)
	if err != nil {
		return "", err
	}
	req.Host = host
	resp, err := conns.RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	if body, err := io.ReadAll(resp.Body); err != nil || resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %q: %v", resp.Status, body, err)
	}
	return acme.ARIUniqueIdentifier(resp.TLS.PeerCertificates[0])
}
