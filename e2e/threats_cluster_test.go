package e2e

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/localcluster"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
)

const (
	// apiName and apiAddress are in --tls-san.
	apiName    = "api.example.com"
	apiAddress = "192.0.2.9"
	// allowedExternalIP is in agent-1's --allowed-external-ips.
	allowedExternalIP = "203.0.113.7"
	noIssuers         = "apiVersion: apiserver.config.k8s.io/v1\nkind: AuthenticationConfiguration\n"
)

// threatCluster has two servers with agents, a plain agent, and the objects of testdata/threats.yaml.
type threatCluster struct {
	*harness.Cluster
	server, agent localcluster.Host
	// api and agentPort are the URLs of these two hosts.
	api, agentPort string
	// outside is this machine's address in the hosts' network.
	outside string
	// authentication is the file of --authentication-config.
	authentication string
	// backups is the directory of --backup-to.
	backups string
}

func newThreatCluster(t *testing.T) *threatCluster {
	c := &threatCluster{authentication: filepath.Join(t.TempDir(), "authentication.yaml"), backups: t.TempDir()}
	testkit.Must(t, os.WriteFile(c.authentication, []byte(noIssuers), 0o600))
	c.Cluster = ownCluster(t, harness.Size{Servers: 2, Agents: 1, Combined: true,
		ServerFlags: map[string]string{"tls-san": apiName + "," + apiAddress, "authentication-config": c.authentication, "backup-to": c.backups},
		AgentFlags:  map[string]string{"allowed-external-ips": allowedExternalIP + "/32"}})
	c.server = c.Servers()[0]
	c.agent = c.Agents()[0]
	c.api = harness.URL(c.server)
	c.agentPort = "https://" + net.JoinHostPort(c.agent.Address, "10250")
	gateway, err := c.Gateway()
	testkit.Must(t, err)
	c.outside = gateway.String()
	kubectl(t, c.Cluster, "create", "-f", "testdata/threats.yaml")
	for namespace, pods := range map[string]int{"owner": 1, "tenant": 3} {
		_, err := c.AwaitPods(within(t, bound), namespace, "", pods, nil)
		testkit.Must(t, err)
	}
	c.user(t, "tenant").await(t, "GET "+c.api+"/api/v1/namespaces/tenant/pods", http.StatusOK, "") // the role admin is aggregated
	return c
}

// party sends requests with a certificate, with a token, or with neither.
type party struct {
	name, token string
	client      *http.Client
	kubeconfig  string // only of a user
}

func (c *threatCluster) withToken(t *testing.T, name, token string) party {
	return party{name: name, token: strings.TrimSpace(token), client: caller(t, c.Cluster)}
}

func (c *threatCluster) withIdentity(t *testing.T, name string, id pki.Identity) party {
	return party{name: name, client: caller(t, c.Cluster, keyPairOf(t, id))}
}

func (c *threatCluster) admin(t *testing.T) party { return c.withIdentity(t, "admin", c.Identity()) }

// user has the roles that testdata/threats.yaml binds to the name.
func (c *threatCluster) user(t *testing.T, name string) party {
	file := filepath.Join(t.TempDir(), "kubeconfig")
	holt(t, "kubeconfig", "--kubeconfig", c.Local.Kubeconfig(), "--user", name, "--file", file)
	id, err := harness.ReadIdentity(file)
	testkit.Must(t, err)
	p := c.withIdentity(t, name, id)
	p.kubeconfig = file
	return p
}

// identityOf reads the certificate of a host's own process, as root on that host can.
func (c *threatCluster) identityOf(t *testing.T, host localcluster.Host) pki.Identity {
	id, err := pki.LoadIdentity(filepath.Join(c.Local.DataDir(host.Name), "tls"))
	testkit.Must(t, err)
	return id
}

func keyPairOf(t *testing.T, id pki.Identity) tls.Certificate {
	pair, err := tls.X509KeyPair(id.CertPEM, id.KeyPEM)
	testkit.Must(t, err)
	return pair
}

// try sends a request of the form "METHOD URL BODY". The body is optional, and may be YAML unless it is a patch.
func (p party) try(ctx context.Context, request string) (code int, answer string, err error) {
	method, rest, _ := strings.Cut(request, " ")
	url, body, _ := strings.Cut(rest, " ")
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	req.Header.Set("Content-Type", "application/yaml")
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	if p.token != "" {
		req.Header.Set("Authorization", "Bearer "+p.token)
	}
	resp, err := p.client.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(data), err
}

// gets returns an error unless the answer has the code and contains the text.
func (p party) gets(ctx context.Context, request string, code int, text string) error {
	got, answer, err := p.try(ctx, request)
	if err == nil && (got != code || !strings.Contains(answer, text)) {
		err = fmt.Errorf("%s: %.300s: got %d %.400s, want %d %q", p.name, request, got, answer, code, text)
	}
	return err
}

func (p party) want(t *testing.T, request string, code int, text string) {
	t.Helper()
	if err := p.gets(t.Context(), request, code, text); err != nil {
		t.Error(err)
	}
}

func (p party) await(t *testing.T, request string, code int, text string) {
	t.Helper()
	testkit.Must(t, harness.Await(within(t, bound), "the answer is right", func(ctx context.Context) error {
		return p.gets(ctx, request, code, text)
	}))
}

// may wants the request to succeed, and returns the answer.
func (p party) may(t *testing.T, request string) string {
	t.Helper()
	code, answer, err := p.try(t.Context(), request)
	if err != nil || code/100 != 2 {
		t.Fatalf("%s: %.300s: got %d %.400s, %v", p.name, request, code, answer, err)
	}
	return answer
}

// mayNot wants each request to be refused for who sends it. The same request must succeed for the control.
func (p party) mayNot(t *testing.T, control party, requests ...string) {
	t.Helper()
	for _, request := range requests {
		code, answer, err := p.try(t.Context(), request)
		if err != nil || code != http.StatusUnauthorized && code != http.StatusForbidden {
			t.Errorf("%s: %.300s: got %d %.400s, %v; want 401 or 403", p.name, request, code, answer, err)
		}
		control.may(t, request)
	}
}

// joinRequest asks for a certificate with a join token. It returns the certificate's key too.
func (c *threatCluster) joinRequest(t *testing.T, token, role, name, address string) (request string, key []byte) {
	parsed, err := pki.ParseToken(token)
	testkit.Must(t, err)
	csr, key, err := pki.NewRequest()
	testkit.Must(t, err)
	body, err := json.Marshal(join.Request{TokenID: parsed.ID, Secret: parsed.Secret, Role: role, Name: name, Address: address, CSR: csr,
		Rotates: true})
	testkit.Must(t, err)
	return fmt.Sprintf("POST %s%s %s", c.api, join.PathJoin, body), key
}

// joinAsAgent returns what the token of agents gets for this machine's address. No agent starts.
func (c *threatCluster) joinAsAgent(t *testing.T, name string) (id pki.Identity, grant join.Grant) {
	request, key := c.joinRequest(t, token(t, c.Cluster, pki.RoleAgent), pki.RoleAgent, name, c.outside)
	testkit.Must(t, json.Unmarshal([]byte(c.withToken(t, name, "").may(t, request)), &grant))
	return pki.Identity{Pair: pki.Pair{CertPEM: grant.Certificate, KeyPEM: key}, AuthorityPEM: c.Identity().AuthorityPEM}, grant
}
