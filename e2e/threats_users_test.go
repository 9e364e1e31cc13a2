package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/auth/oidc/oidctest"
)

// The threats of an attacker with a login or a token.

func (c *threatCluster) whoAmI() string {
	return "POST " + c.api + "/apis/authentication.k8s.io/v1/selfsubjectreviews {}"
}

func (c *threatCluster) tokenOfAPod(t *testing.T) {
	of := func(pod string) party {
		return c.withToken(t, "the pod "+pod, kubectl(t, c.Cluster, "exec", "-n", "tenant", pod, "--",
			"toolbox", "cat", "/var/run/secrets/kubernetes.io/serviceaccount/token"))
	}
	leaving := of("leaving")
	leaving.want(t, c.whoAmI(), http.StatusCreated, "system:serviceaccount:tenant:robot")
	kubectl(t, c.Cluster, "delete", "pod", "-n", "tenant", "leaving")
	leaving.mayNot(t, of("client"), c.whoAmI())
	c.admin(t).may(t, "POST "+c.api+"/api/v1/namespaces/tenant/pods {metadata: {name: leaving}, "+
		"spec: {serviceAccountName: robot, schedulingGates: [{name: never}], containers: [{name: c, image: unused}]}}")
	leaving.want(t, c.whoAmI(), http.StatusUnauthorized, "") // the name is not enough
}

// writerOfServices claims the address of a server outside the cluster, in each field of a Service that takes an address.
func (c *threatCluster) writerOfServices(t *testing.T) {
	l, err := net.Listen("tcp", c.outside+":0")
	testkit.Must(t, err)
	victim := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "the victim")
	})}}
	victim.Start()
	defer victim.Close()
	port := l.Addr().(*net.TCPAddr).Port

	tenant := c.user(t, "tenant")
	services := c.api + "/api/v1/namespaces/tenant/services"
	service := func(name, spec string) string {
		return fmt.Sprintf("POST %s {metadata: {name: %s}, spec: {selector: {app: web}, ports: [{port: %d, targetPort: 8080}], %s}}",
			services, name, port, spec)
	}
	tenant.want(t, service("cluster-ip", "clusterIP: "+c.outside), http.StatusUnprocessableEntity, c.outside)
	tenant.may(t, service("cluster-ip", "clusterIP: 10.43.0.77"))
	tenant.may(t, service("balancer", "type: LoadBalancer, loadBalancerIP: "+c.outside))
	tenant.mayNot(t, c.admin(t),
		fmt.Sprintf(`PATCH %s/balancer/status?dryRun=All {"status": {"loadBalancer": {"ingress": [{"ip": %q}]}}}`, services, c.outside))
	tenant.may(t, service("external", fmt.Sprintf("externalIPs: [%s, %s]", c.outside, allowedExternalIP)))

	// The node applies Services in order, so it knows all of them when it serves the last.
	n := networkNode{c.Cluster, c.agent}
	testkit.Must(t, harness.AwaitCommand(within(t, bound), "the node serves the allowed address", func(context.Context) error {
		if rules := n.shell(t, "nft list table inet holt"); !strings.Contains(rules, allowedExternalIP) {
			return errors.New(rules)
		}
		return nil
	}))
	wget := []string{"exec", "-n", "tenant", "client", "--", "toolbox", "wget"}
	n.awaitOutput(t, "pod=tenant", append(wget, fmt.Sprint("http://", allowedExternalIP, ":", port))...)
	if got := kubectl(t, c.Cluster, append(wget, victim.URL)...); !strings.Contains(got, "the victim") {
		t.Errorf("a Service has taken %s: %s", victim.URL, got)
	}
}

// writerOfEndpoints stores nothing, so no node connects to these addresses.
func (c *threatCluster) writerOfEndpoints(t *testing.T) {
	leadTo := func(address, family string) []string {
		return []string{
			fmt.Sprintf("POST %s/api/v1/namespaces/tenant/endpoints?dryRun=All "+
				"{metadata: {name: led}, subsets: [{addresses: [{ip: %q}], ports: [{port: 80}]}]}", c.api, address),
			fmt.Sprintf("POST %s/apis/discovery.k8s.io/v1/namespaces/tenant/endpointslices?dryRun=All "+
				"{metadata: {name: led}, addressType: %s, endpoints: [{addresses: [%q]}], ports: [{port: 80}]}", c.api, family, address),
		}
	}
	admin := c.admin(t)
	c.user(t, "tenant").mayNot(t, admin, leadTo(c.agent.Address, "IPv4")...)
	c.user(t, "editor").mayNot(t, admin, leadTo("fd00:42::7", "IPv6")...)
	for family, addresses := range map[string][]string{
		"IPv4": {"127.0.0.1", "127.0.0.72", "0.0.0.0", "169.254.0.1", "224.0.0.1"},
		"IPv6": {"::1", "::", "fe80::1", "ff02::1", "::ffff:127.0.0.1", "::ffff:169.254.0.1"},
	} {
		for _, address := range addresses {
			for _, request := range leadTo(address, family) {
				admin.want(t, request, http.StatusUnprocessableEntity, address)
			}
		}
	}
}

func (c *threatCluster) anyLogin(t *testing.T) {
	const change = "{apiVersion: v1, kind: Secret, metadata: {name: mounted, namespace: owner, labels: {changed: 'yes'}}}\n"
	const grant = "{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: mine, namespace: owner}, " +
		"roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}, subjects: [{kind: User, name: tenant}]}\n---\n"
	const create = "{apiVersion: v1, kind: ConfigMap, metadata: {name: planned, namespace: owner}}\n"
	owner := c.user(t, "owner")
	tenant := c.user(t, "tenant")
	for manifests, objects := range map[string]int{create: 1, change: 1, grant + create: 2} {
		file := filepath.Join(t.TempDir(), "manifests.yaml")
		testkit.Must(t, os.WriteFile(file, []byte("---\n"+manifests), 0o600))
		holt(t, "plan", "--kubeconfig", owner.kubeconfig, "-f", file)
		out, err := exec.CommandContext(within(t, bound), programs.Holt, "plan", "--kubeconfig", tenant.kubeconfig, "-f", file).CombinedOutput()
		if err == nil || strings.Count(string(out), `User "tenant" cannot`) != objects {
			t.Errorf("want %d refusals for %s; got %v:\n%s", objects, manifests, err, out)
		}
	}
}

func (c *threatCluster) tokenOfAScraper(t *testing.T) {
	scraper := c.withToken(t, "the scraper", kubectl(t, c.Cluster, "create", "token", "-n", "tenant", "scraper"))
	server := c.withIdentity(t, "a server", c.identityOf(t, c.server))
	scraper.await(t, "GET "+c.agentPort+"/metrics", http.StatusOK, "")
	scraper.await(t, "GET "+c.agentPort+"/stats/summary", http.StatusOK, "")
	for _, path := range []string{"/pods", "/configz", "/logs/tenant/tenant/web", "/containerLogs/tenant/tenant/web", "/sites?revision=0"} {
		scraper.mayNot(t, server, "GET "+c.agentPort+path)
	}
	// A server gets past the check of rights. Its request then lacks the headers of a stream.
	for _, path := range []string{"/exec/tenant/tenant/web", "/attach/tenant/tenant/web", "/portForward/tenant/tenant",
		"/dial/tenant/tenant/0"} {
		scraper.want(t, "GET "+c.agentPort+path, http.StatusForbidden, "")
		server.want(t, "GET "+c.agentPort+path, http.StatusBadRequest, "")
	}
	for _, path := range []string{"/metrics/../pods", "/metrics/%2e%2e/pods", "/stats/summary/..%2f..%2fpods", "/holt/v1/upgrade"} {
		if code, answer, err := scraper.try(t.Context(), "GET "+c.agentPort+path); err != nil || code/100 != 4 {
			t.Errorf("%s: got %d %.200s, %v", path, code, answer, err)
		}
	}
}

// controlOfAnIssuer has mappings without prefixes, which can yield any name.
func (c *threatCluster) controlOfAnIssuer(t *testing.T) {
	var issuer *oidctest.Issuer
	testkit.Must(t, harness.InNetNS("/run/netns/"+c.server.NetNS, func() error {
		issuer = oidctest.Start(t)
		return nil
	}))
	testkit.Must(t, datadir.Put(c.authentication, fmt.Appendf(nil, `%sjwt:
- issuer: {url: %q, audiences: [holt], certificateAuthority: %q}
  claimMappings: {username: {claim: sub, prefix: ""}, groups: {claim: groups, prefix: ""}}
`, noIssuers, issuer.URL, issuer.AuthorityPEM)))
	as := func(user, group string) party {
		return c.withToken(t, user+" in "+group, issuer.Token(t, map[string]any{"sub": user, "groups": []string{group}}))
	}
	as("ann", "staff").await(t, c.whoAmI(), http.StatusCreated, `"staff"`)
	for _, name := range []string{"system:masters", "system:nodes", "system:holt:servers", "system:node:agent-1",
		"system:serviceaccount:owner:robot"} {
		for _, p := range []party{as(name, "staff"), as("ann", name)} {
			code, answer, err := p.try(t.Context(), c.whoAmI())
			if err != nil || code != http.StatusUnauthorized && (code != http.StatusCreated || strings.Contains(answer, name)) {
				t.Errorf("%s: got %d %s, %v", p.name, code, answer, err)
			}
		}
	}
}
