package server_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"reflect"
	"regexp"
	"testing"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	shim "github.com/holt-project/holt/agent/shim/client"
	"github.com/holt-project/holt/agent/streams"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server"
)

const rbacGroup = "/apis/rbac.authorization.k8s.io/v1"

// wildcard matches a wildcard in a pattern of http.ServeMux.
var wildcard = regexp.MustCompile(`\{\w+\}`)

// rightsCluster is a server and the port of the agent n1, with a caller for each column of the table of routes.
type rightsCluster struct {
	admin, node apiCaller
	callers     []namedCaller
	agentRoutes []string
}

type namedCaller struct {
	apiCaller
	is   callers
	name string
}

func newRightsCluster(t *testing.T) *rightsCluster {
	c := &rightsCluster{}
	cfg := config(t, "s1")
	cfg.Console.Port = 16444
	run(t, cfg)
	c.admin = adminOf(t, cfg)
	c.startAgent(t, cfg)
	c.addCallers(t, cfg)
	c.admin.pushImage(t, ownImage, "1", "code")
	c.admin.await(t, "/api/v1/namespaces/default/serviceaccounts", `"name":"default"`)
	c.admin.must(t, "POST", "/api/v1/namespaces/default/pods", `{metadata: {name: web},
		spec: {schedulingGates: [{name: example.com/test}], containers: [{name: c, image: "holt.local/default/web:1"}]}}`)
	return c
}

func (c *rightsCluster) addCallers(t *testing.T, cfg server.Config) {
	c.admin.must(t, "POST", "/api/v1/namespaces", `{metadata: {name: foreign}}`)
	c.admin.must(t, "POST", rbacGroup+"/clusterroles", `{metadata: {name: monitor},
		rules: [{verbs: [get], apiGroups: [""], resources: [nodes/proxy]}, {verbs: [get], nonResourceURLs: ["*"]}]}`)
	for _, role := range []string{"admin", "edit", "view"} {
		c.admin.await(t, rbacGroup+"/clusterroles/"+role, "imagetags") // a controller aggregates their rules
	}
	const (
		inCluster = rbacGroup + "/clusterrolebindings"
		inDefault = rbacGroup + "/namespaces/default/rolebindings"
		inForeign = rbacGroup + "/namespaces/foreign/rolebindings"
	)
	c.callers = []namedCaller{
		{c.account(t, "default", inCluster, "cluster-admin"), clusterAdmin, "cluster-admin"},
		{c.account(t, "default", inDefault, "admin"), namespaceAdmin, "admin"},
		{c.account(t, "default", inDefault, "edit"), editor, "edit"},
		{c.account(t, "default", inDefault, "view"), viewer, "view"},
		{c.account(t, "foreign", inForeign, "admin"), foreignAdmin, "the admin of another namespace"},
		{c.account(t, "foreign", inCluster, "monitor"), monitor, "a monitoring tool"},
		{c.admin.showing(userCertificate(t, cfg, "ann")), withoutRoles, "a user without roles"},
		{c.node, node, "a node"},
		{c.admin.showing(), anonymous, "an anonymous client"},
	}
}

// account creates a service account, and binds it to a ClusterRole in the collection bindings.
func (c *rightsCluster) account(t *testing.T, namespace, bindings, role string) apiCaller {
	collection := "/api/v1/namespaces/" + namespace + "/serviceaccounts"
	c.admin.must(t, "POST", collection, fmt.Sprintf(`{metadata: {name: %s}}`, role))
	c.admin.must(t, "POST", bindings, fmt.Sprintf(`{metadata: {name: test-%s}, roleRef: {kind: ClusterRole, name: %[1]s},
		subjects: [{kind: ServiceAccount, namespace: %s, name: %[1]s}]}`, role, namespace))
	request := decoded[authenticationv1.TokenRequest](t, c.admin.must(t, "POST", collection+"/"+role+"/token", `{spec: {}}`))
	return c.admin.showing().with("Authorization", "Bearer "+request.Status.Token)
}

func userCertificate(t *testing.T, cfg server.Config, name string) tls.Certificate {
	pair, err := authorityOf(t, cfg).Issue(pki.Subject{User: name}, time.Now())
	testkit.Must(t, err)
	cert, err := tls.X509KeyPair(pair.CertPEM, pair.KeyPEM)
	testkit.Must(t, err)
	return cert
}

// startAgent joins the node n1, and serves an agent's port for it.
func (c *rightsCluster) startAgent(t *testing.T, cfg server.Config) {
	id, err := joinAgent(t, cfg, "n1")
	testkit.Must(t, err)
	cert, err := tls.X509KeyPair(id.CertPEM, id.KeyPEM)
	testkit.Must(t, err)
	c.node = c.admin.showing(cert)

	handler := streams.Handler(agentPortConfig(t), emptyNode{}, slog.New(slog.DiscardHandler))
	c.agentRoutes = muxPatterns(handler)
	listener, err := net.Listen("tcp", netip.AddrPortFrom(cfg.Bind, 0).String())
	testkit.Must(t, err)
	port := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}, EnableHTTP2: true}
	port.TLS, err = id.ServerTLS()
	testkit.Must(t, err)
	port.StartTLS()
	t.Cleanup(port.Close)

	c.admin.must(t, "POST", "/api/v1/nodes", `{metadata: {name: n1}}`)
	c.admin.must(t, "PATCH", "/api/v1/nodes/n1/status", fmt.Sprintf(`{"status":{"addresses":[{"type":"InternalIP","address":"%s"}],
		"daemonEndpoints":{"kubeletEndpoint":{"Port":%d}}}}`, cfg.Bind, listener.Addr().(*net.TCPAddr).Port))
}

// agentPortConfig sets every field, because an agent registers some routes only if they have a handler.
func agentPortConfig(t *testing.T) streams.Config {
	answer := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	succeed := func(http.ResponseWriter, *http.Request) error { return nil }
	noPods := func() []*corev1.Pod { return nil }
	cfg := streams.Config{
		LogDir: t.TempDir(), Allow: streams.FromServer, Metrics: answer, Stats: answer, Probes: answer, PodLogs: answer,
		Sites: answer, Volumes: succeed, VolumeData: succeed, Backups: succeed, Pods: noPods, RunningPods: noPods,
		ImageSettings: func(context.Context, holtapi.ImageRequest) (holtapi.ImageSettings, error) {
			return holtapi.ImageSettings{}, nil
		},
		Settings:       map[string]any{},
		AuthorizeToken: func(context.Context, string, string) error { return apierrors.NewUnauthorized("no token is valid") },
	}
	for field, value := range reflect.ValueOf(cfg).Fields() {
		if value.IsZero() {
			t.Fatalf("set %s of streams.Config in agentPortConfig, so that its routes are registered", field.Name)
		}
	}
	return cfg
}

// emptyNode is a node without pods.
type emptyNode struct{}

var errNoSuchPod = apierrors.NewNotFound(corev1.Resource("pods"), "x")

func (emptyNode) ContainerLog(_, _, _ string, _ bool) (string, <-chan struct{}, error) {
	return "", nil, errNoSuchPod
}

func (emptyNode) Container(context.Context, string, string, string) (none shim.Container, err error) {
	return none, errNoSuchPod
}

func (emptyNode) PodNetwork(_, _ string) (netip.Addr, string, error) {
	return netip.Addr{}, "", errNoSuchPod
}

// muxPatterns returns the patterns of a handler that is an http.ServeMux, or that has one in a field. A ServeMux has no
// method that lists them, so this reads its fields. If Go renames them, the rows of these routes fail as not registered.
func muxPatterns(handler http.Handler) []string {
	muxType := reflect.TypeFor[*http.ServeMux]()
	value := reflect.ValueOf(handler)
	if handler == nil || value.Kind() != reflect.Pointer || value.Elem().Kind() != reflect.Struct {
		return nil
	}
	if value.Type() == muxType {
		return indexedPatterns(value)
	}
	for _, field := range value.Elem().Fields() {
		if field.Type() == muxType {
			return indexedPatterns(field)
		}
	}
	return nil
}

// indexedPatterns may return a pattern more than once.
func indexedPatterns(mux reflect.Value) (patterns []string) {
	index := mux.Elem().FieldByName("index")
	lists := []reflect.Value{index.FieldByName("multis")}
	for _, list := range index.FieldByName("segments").Seq2() {
		lists = append(lists, list)
	}
	for _, list := range lists {
		for i := range list.Len() {
			patterns = append(patterns, list.Index(i).Elem().FieldByName("str").String())
		}
	}
	return patterns
}

// A node may create a mirror pod that names any image, in any namespace.
func (c *rightsCluster) checkMirrorOpensNoImage(t *testing.T) {
	const pods = "/api/v1/namespaces/default/pods"
	owner := decoded[corev1.Node](t, c.admin.must(t, "GET", "/api/v1/nodes/n1", ""))
	c.node.must(t, "POST", pods, fmt.Sprintf(`{metadata: {name: mirror, annotations: {kubernetes.io/config.mirror: x},
		ownerReferences: [{apiVersion: v1, kind: Node, name: n1, uid: %q, controller: true}]},
		spec: {nodeName: n1, containers: [{name: c, image: "holt.local/default/web:1"}]}}`, owner.UID))
	c.node.must(t, "PATCH", pods+"/mirror/status", `{"status":{"phase":"Running"}}`)

	const (
		removal  = `{"metadata":{"annotations":{"kubernetes.io/config.mirror":null}}}`
		rejected = "may not remove or update mirror pod annotation"
	)
	c.node.getsStatus(t, http.StatusUnprocessableEntity, rejected, "PATCH", pods+"/mirror/status", removal)
	c.admin.getsStatus(t, http.StatusUnprocessableEntity, rejected, "PATCH", pods+"/mirror", removal)
	for _, path := range []string{"manifests/1", "blobs/" + digestOf("code")} {
		c.node.getsStatus(t, http.StatusForbidden, "none of its pods", "GET", ownImage+path, "")
	}
}
