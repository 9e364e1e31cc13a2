package e2e

import (
	"bufio"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/testkit"
)

// The threats that sites bring.

// visitor asks the sites of agent-1, whatever host a URL has.
func (c *threatCluster) visitor() party {
	return party{name: "a visitor", client: &http.Client{Timeout: bound, Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, c.agent.Address+":80")
		}}}}
}

func (c *threatCluster) writerOfSites(t *testing.T) {
	t.Run("another namespace's host", c.takeAHost)
	t.Run("private addresses", c.reachPrivateAddresses)
}

// takeAHost names the owner's host beside a free host. The free host is the control, and shows that the node has the object.
func (c *threatCluster) takeAHost(t *testing.T) {
	const taken = "shop.owner.test"
	const exact = "Exact" // within one host, an exact path wins over a prefix
	owner := c.user(t, "owner")
	tenant := c.user(t, "tenant")
	ingresses := func(p party) string { return c.api + "/apis/networking.k8s.io/v1/namespaces/" + p.name + "/ingresses" }
	spec := func(pathType string, hosts ...string) string {
		var rules []string
		for _, host := range hosts {
			rules = append(rules, fmt.Sprintf(`{"host": %q, "http": {"paths": [{"path": "/", "pathType": %q, `+
				`"backend": {"service": {"name": "web", "port": {"number": 80}}}}]}}`, host, pathType))
		}
		return `"spec": {"rules": [` + strings.Join(rules, ", ") + `]}`
	}
	create := func(p party, name, spec string) {
		p.may(t, fmt.Sprintf(`POST %s {"metadata": {"name": %q}, %s}`, ingresses(p), name, spec))
	}
	visitor := c.visitor()
	onlyGets := func(free string) {
		t.Helper()
		visitor.await(t, "GET http://"+free+"/", http.StatusOK, "pod=tenant")
		visitor.want(t, "GET http://"+taken+"/", http.StatusOK, "pod=owner")
	}

	create(tenant, "older", spec(exact, "older.tenant.test"))
	time.Sleep(time.Second) // within one second the names would decide, for the owner
	create(owner, "shop", spec("Prefix", taken, "*.shops.test"))
	visitor.await(t, "GET http://"+taken+"/", http.StatusOK, "pod=owner")
	onlyGets("older.tenant.test")

	create(tenant, "later", spec(exact, taken, "later.tenant.test"))
	onlyGets("later.tenant.test")

	for _, host := range []string{taken, "*.owner.test", "one.shops.test"} {
		for _, metadata := range []string{"", `"metadata": {"annotations": {"holt.dev/share-hosts": "*"}}, `} {
			tenant.want(t, "PATCH "+ingresses(tenant)+"/older {"+metadata+spec(exact, host)+"}", http.StatusForbidden, "from the Ingress owner/shop")
		}
		free := strings.Trim(host, "*.") + ".tenant.test"
		tenant.may(t, "PATCH "+ingresses(tenant)+"/later {"+spec(exact, host, free)+"}")
		onlyGets(free)
	}

	gateways := c.api + "/apis/gateway.networking.k8s.io/v1/namespaces/tenant/"
	const version = "apiVersion: gateway.networking.k8s.io/v1"
	tenant.may(t, "POST "+gateways+"gateways {"+version+", kind: Gateway, metadata: {name: web}, spec: {gatewayClassName: holt, listeners: "+
		"[{name: any, port: 80, protocol: HTTP}, {name: taken, port: 80, protocol: HTTP, hostname: "+taken+"}]}}")
	for _, host := range []string{taken, "gateway.tenant.test"} {
		tenant.may(t, "POST "+gateways+"httproutes {"+version+", kind: HTTPRoute, metadata: {name: "+host+"}, "+
			"spec: {parentRefs: [{name: web}], hostnames: ["+host+"], "+
			"rules: [{matches: [{path: {type: Exact, value: /}}], backendRefs: [{name: web, port: 80}]}]}}")
	}
	onlyGets("gateway.tenant.test")
}

// reachPrivateAddresses publishes a host of the LAN and the owner's node port. The control is the same host, once it is listed.
func (c *threatCluster) reachPrivateAddresses(t *testing.T) {
	l, err := net.Listen("tcp", c.outside+":0")
	testkit.Must(t, err)
	lan := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "the LAN")
	})}}
	lan.Start()
	defer lan.Close()
	nodePort, err := c.NodePort(t.Context(), "owner", "web")
	testkit.Must(t, err)

	tenant := c.user(t, "tenant")
	visitor := c.visitor()
	for name, to := range map[string]string{"lan": l.Addr().String(), "node": fmt.Sprint(c.server.Address, ":", nodePort)} {
		host, port, _ := net.SplitHostPort(to)
		tenant.may(t, fmt.Sprintf("POST %s/api/v1/namespaces/tenant/services {metadata: {name: %s}, "+
			"spec: {type: ExternalName, externalName: %q}}", c.api, name, host))
		tenant.may(t, fmt.Sprintf("POST %s/apis/networking.k8s.io/v1/namespaces/tenant/ingresses {metadata: {name: %s}, spec: {rules: "+
			"[{host: %[2]s.tenant.test, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: %[2]s, port: {number: %s}}}}]}}]}}",
			c.api, name, port))
		tenant.await(t, "GET "+c.api+"/api/v1/namespaces/tenant/events?fieldSelector=involvedObject.name="+name, http.StatusOK, "AddressRefused")
		visitor.await(t, "GET http://"+name+".tenant.test/", http.StatusServiceUnavailable, "")
	}
	kubectl(t, c.Cluster, "create", "configmap", "-n", "kube-system", "holt-sites", "--from-literal=private-backends="+c.outside+"/24")
	visitor.await(t, "GET http://lan.tenant.test/", http.StatusOK, "the LAN")
	visitor.want(t, "GET http://node.tenant.test/", http.StatusServiceUnavailable, "")
}

// readTheFeed looks for two keys of a Secret that an Ingress names. The certificate is the control.
func (c *threatCluster) readTheFeed(t *testing.T, node party) {
	encoded := func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }
	owner := c.user(t, "owner")
	owner.may(t, "POST "+c.api+"/api/v1/namespaces/owner/secrets {metadata: {name: mixed}, stringData: {tls.crt: needed, password: planted}}")
	owner.may(t, "POST "+c.api+"/apis/networking.k8s.io/v1/namespaces/owner/ingresses {metadata: {name: mixed}, "+
		"spec: {tls: [{hosts: [mixed.test], secretName: mixed}], rules: [{host: mixed.test}]}}")
	req, err := http.NewRequestWithContext(within(t, bound), http.MethodGet, c.api+feed.Path, nil)
	testkit.Must(t, err)
	resp, err := node.client.Do(req)
	testkit.Must(t, err)
	defer resp.Body.Close()
	for lines := bufio.NewReader(resp.Body); ; {
		line, err := lines.ReadString('\n')
		testkit.Must(t, err)
		if strings.Contains(line, encoded("planted")) {
			t.Fatalf("the node gets the password: %s", line)
		}
		if strings.Contains(line, encoded("needed")) {
			return
		}
	}
}
