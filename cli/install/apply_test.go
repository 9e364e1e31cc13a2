package install

import (
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	admissionv1 "k8s.io/api/admission/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/kubeconfig"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server"
)

const (
	widget     = "apiVersion: example.com/v1\nkind: Widget\nmetadata: {name: w, namespace: shop}\n"
	namespace  = "apiVersion: v1\nkind: Namespace\nmetadata: {name: shop}\n"
	definition = `apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Widget, plural: widgets}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
`
	webhook = `apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: slow}
webhooks:
- name: slow.example.com
  clientConfig: {url: %q, caBundle: %s}
  rules: [{apiGroups: [example.com], apiVersions: [v1], resources: [widgets], operations: [CREATE]}]
  sideEffects: None
  admissionReviewVersions: [v1]
`
)

// serve runs the real server that the stand-in for systemd does not start.
func (m *machine) serve() *client.Client {
	m.put(configFile("server"), "data-dir: /data\n")
	c := server.Config{Name: "one", DataDir: m.Root + "/data", MinVoters: 1, NoSites: true,
		Bind: testkit.OwnLoopback(), Port: 16443, GossipPort: 17946,
		HeartbeatTimeout: server.DefaultHeartbeatTimeout, ElectionTimeout: server.DefaultElectionTimeout, Log: slog.New(slog.DiscardHandler),
		ClusterCIDR: netip.MustParsePrefix(server.DefaultClusterCIDR), ServiceCIDR: netip.MustParsePrefix(server.DefaultServiceCIDR)}
	var running sync.WaitGroup
	started := make(chan error, 2)
	c.Ready = func() { started <- nil }
	running.Go(func() { started <- errors.Join(server.Run(m.t.Context(), c), errors.New("the server ended")) })
	m.t.Cleanup(running.Wait)
	m.must(<-started)
	api, err := kubeconfig.Connect(m.t.Context(), c.DataDir+"/admin.kubeconfig", "test")
	m.must(err)
	m.t.Cleanup(api.Close)
	return api
}

func (m *machine) apply(timeout time.Duration, files ...string) error {
	m.Apply = folder(m.t, files...)
	m.ApplyTimeout = timeout
	_, err := m.Run(m.t.Context())
	return err
}

func (m *machine) revision(api *client.Client, path string) string {
	m.t.Helper()
	var object metav1.PartialObjectMetadata
	m.must(api.Do(m.t.Context(), client.Request{Method: http.MethodGet, Path: path}, &object))
	return object.ResourceVersion
}

// slowWebhook returns the manifest of a webhook whose first call fails.
func slowWebhook(t *testing.T, calls *atomic.Int32) string {
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var review admissionv1.AdmissionReview
		if calls.Add(1) == 1 || json.NewDecoder(r.Body).Decode(&review) != nil {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		review.Response = &admissionv1.AdmissionResponse{UID: review.Request.UID, Allowed: true}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(review)
	}))
	t.Cleanup(s.Close)
	return fmt.Sprintf(webhook, s.URL, base64.StdEncoding.EncodeToString(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})))
}

func TestApplyOrdersWaitsAndRepeats(t *testing.T) {
	const path = "/apis/example.com/v1/namespaces/shop/widgets/w"
	var calls atomic.Int32
	m := newMachine(t)
	api := m.serve()
	files := []string{"1.yaml", widget, "2.yaml", slowWebhook(t, &calls), "3/crd.yaml", definition, "4.yaml", namespace}
	m.must(m.apply(time.Minute, files...))
	m.equal(int32(2), calls.Load())

	before := m.revision(api, path)
	m.restarted = nil
	m.must(m.apply(time.Minute, files...))
	m.equal(before, m.revision(api, path))
	m.equal(0, len(m.restarted))

	// An object of a known kind passes the folder's new webhook too.
	var later atomic.Int32
	m.must(m.apply(time.Minute, "1.yaml", strings.Replace(widget, "name: w", "name: w1", 1), "2.yaml", slowWebhook(t, &later)))
	m.equal(int32(2), later.Load())

	// An object that waits does not hold up the next object.
	err := m.apply(0, "1.yaml", strings.Replace(widget, "Widget", "Gadget", 1), "2.yaml", strings.Replace(widget, "name: w", "name: w2", 1))
	wantError(t, err, "--apply-timeout 0s has passed")
	wantError(t, err, "1.yaml: gadget/w: the cluster does not know the kind")
	m.revision(api, path+"2")

	wantError(t, m.apply(time.Hour, "webhook.yaml", configMap+"data: {'a b': c}"), `webhook.yaml: configmap/c: ConfigMap "c" is invalid`)
}

func TestApplyWaitsForASilentServerAndKeepsTheOrder(t *testing.T) {
	var calls atomic.Int32
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if calls.Add(1) == 1 {
			panic(http.ErrAbortHandler)
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"resources": [{"name": "namespaces", "kind": "Namespace"}, {"name": "configmaps", "kind": "ConfigMap"}]}`)
	}))
	s.EnableHTTP2 = true
	s.StartTLS()
	defer s.Close()
	api, err := client.New([]string{s.URL}, s.Client().Transport.(*http.Transport).TLSClientConfig, "test")
	testkit.Must(t, err)
	defer api.Close()
	m, err := readManifests(folder(t, "1.yaml", configMap, "2.yaml", namespace))
	testkit.Must(t, err)
	var out strings.Builder
	testkit.Must(t, m.apply(t.Context(), api, time.Minute, &out))
	if !strings.HasPrefix(out.String(), "Waiting") || !strings.HasSuffix(out.String(), "namespace/shop applied\nconfigmap/c applied\n") {
		t.Errorf("got %q", &out)
	}
}

func TestTheExampleForCloudInitApplies(t *testing.T) {
	page, err := os.ReadFile("../../docs/operate/install.md")
	testkit.Must(t, err)
	_, example, _ := strings.Cut(string(page), "#cloud-config")
	example, _, _ = strings.Cut(example, "```")
	var config struct {
		Files [1]struct{ Content string } `json:"write_files"`
	}
	testkit.Must(t, yaml.Unmarshal([]byte(example), &config))
	m := newMachine(t)
	api := m.serve()
	m.must(m.apply(0, "web.yaml", config.Files[0].Content))
	m.revision(api, "/apis/apps/v1/namespaces/web/deployments/web")
}
