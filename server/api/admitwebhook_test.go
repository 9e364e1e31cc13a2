package api_test

import (
	"cmp"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	admissionv1 "k8s.io/api/admission/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/admission/dynamic"
	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/audit"
	"github.com/holt-project/holt/server/objects/managedfields"
	"github.com/holt-project/holt/server/transport/serviceclient"
)

const (
	registrations   = "/apis/admissionregistration.k8s.io/v1/"
	admittedApps    = "/apis/apps/v1/namespaces/default/deployments"
	admittedApp     = `{"metadata":{"name":"d"},"spec":{"selector":{"matchLabels":{"a":"b"}},"template":{"metadata":{"labels":{"a":"b"}},"spec":{"containers":[{"name":"c","image":"i"}]}}}}`
	anyOperationsOn = `operations: ["*"], apiGroups: ["*"], apiVersions: ["*"], resources: `
)

type (
	hookRequest  = admissionv1.AdmissionRequest
	hookResponse = admissionv1.AdmissionResponse
)

func withDynamic(t *testing.T) func(*api.Config) {
	return func(cfg *api.Config) {
		pool := serviceclient.New(cfg.Store.View, nil)
		t.Cleanup(pool.Close)
		cfg.Admission.Dynamic = dynamic.New(dynamic.Config{Kinds: cfg.Kinds, View: cfg.Store.View, Clients: pool, Authz: cfg.Authz,
			Fields: managedfields.New(), Log: slog.New(slog.DiscardHandler)})
	}
}

func register(c *cluster, resource, manifest string, code int) answer {
	c.t.Helper()
	return c.must("POST", registrations+resource, manifest, code, "Content-Type", "application/yaml")
}

func rulesFor(resources string) string {
	return `rules: [{` + anyOperationsOn + `[` + resources + `]}]`
}

// addWebhook serves h on loopback and registers it. phase is "mutating" or "validating".
func addWebhook(c *cluster, phase, name, fields string, h http.HandlerFunc) {
	c.t.Helper()
	s := httptest.NewTLSServer(h)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})
	if !strings.Contains(fields, "timeoutSeconds") {
		fields += ", timeoutSeconds: 30"
	}
	register(c, phase+"webhookconfigurations", fmt.Sprintf(`{metadata: {name: %s}, webhooks: [{name: %[1]s.example.com, sideEffects: None,
		admissionReviewVersions: [v1], clientConfig: {url: %q, caBundle: %q}, %s}]}`, name, serve(c.t, s), base64.StdEncoding.EncodeToString(ca), fields), 201)
}

func reviewing(decide func(*hookRequest) hookResponse) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var review admissionv1.AdmissionReview
		if err := json.NewDecoder(r.Body).Decode(&review); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		response := decide(review.Request)
		response.UID = cmp.Or(response.UID, review.Request.UID)
		review.Request = nil
		review.Response = &response
		_ = json.NewEncoder(w).Encode(review)
	}
}

func responding(response hookResponse) http.HandlerFunc {
	return reviewing(func(*hookRequest) hookResponse { return response })
}

func withPatch(patch string) hookResponse {
	return hookResponse{Allowed: true, Patch: []byte(patch), PatchType: new(admissionv1.PatchTypeJSONPatch)}
}

// denyWithRequest denies, and describes the request in its message.
var denyWithRequest = reviewing(func(r *hookRequest) hookResponse {
	return hookResponse{Warnings: []string{"line\nbreak"}, Result: &metav1.Status{Code: 403, Message: fmt.Sprintf("%s %s/%s %s %s dry=%t new=%s old=%s %s",
		r.Operation, r.Resource.Resource, r.SubResource, r.Kind.Kind, r.UserInfo.Username, *r.DryRun, r.Object.Raw, r.OldObject.Raw, r.Options.Raw)}}
})

func mentions(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in: %.2000s", part, text)
		}
	}
}

func TestWebhooksSeeEveryOperation(t *testing.T) {
	c := newCluster(t, withDynamic(t))
	c.must("POST", pods, podBody("p", ""), 201)
	c.must("POST", pods, podBody("q", ""), 201)
	c.must("POST", admittedApps, admittedApp, 201)
	addWebhook(c, "validating", "all", rulesFor(`"*/*"`), denyWithRequest)
	for _, tc := range [][]string{
		{"POST", pods + "?dryRun=All&fieldManager=f", podBody("r", ""), "CREATE pods/ Pod admin dry=true", "old= ", `"fieldManager":"f"`},
		{"PUT", pods + "/p", podBody("p", ""), "UPDATE pods/ Pod", `old={"kind":"Pod"`, "UpdateOptions"},
		{"PUT", pods + "/p/status", podBody("p", ""), "UPDATE pods/status Pod"},
		{"DELETE", pods + "/p?gracePeriodSeconds=7", "", "DELETE pods/ Pod", "new= ", `"gracePeriodSeconds":7`},
		{"DELETE", pods, "", "DELETE pods/ Pod"},
		{"PUT", admittedApps + "/d/scale", `{"spec":{"replicas":5}}`, "UPDATE deployments/scale Scale", `"replicas":5`, `old={"kind":"Scale"`},
		{"POST", pods + "/p/binding", `{"target":{"name":"n"}}`, "CREATE pods/binding Binding", "old= "},
		{"POST", pods + "/p/eviction", `{"deleteOptions":{"dryRun":["All"]}}`, "CREATE pods/eviction Eviction admin dry=true"},
		{"POST", pods + "/p/exec?command=ls&stdin=1", "", "CONNECT pods/exec PodExecOptions", `"stdin":true,"command":["ls"]`},
		{"GET", pods + "/p/portforward?ports=80,81", "", "CONNECT pods/portforward", "[80,81]"},
		{"GET", pods + "/p/proxy/a/b", "", "CONNECT pods/proxy", `"path":"/a/b"`},
	} {
		a := c.must(tc[0], tc[1], tc[2], 403)
		mentions(t, a.status(t).Message, append(tc[3:], `admission webhook "all.example.com" denied the request: `)...)
		mentions(t, a.header.Get("Warning"), "line break")
	}
	c.must("DELETE", registrations+"validatingwebhookconfigurations/all", "", 200)
	c.must("DELETE", pods, "", 200)
}

func TestWebhookMatching(t *testing.T) {
	c := newCluster(t, withDynamic(t))
	all := rulesFor(`"*"`)
	for fields, code := range map[string]int{
		all: 400, rulesFor(`"configmaps/*"`): 400, rulesFor(`"*/status", pods`): 201,
		`rules: [{scope: Cluster, ` + anyOperationsOn + `["*"]}]`:                                                 201,
		strings.Replace(all, `"*"`, "UPDATE", 1):                                                                  201,
		all + `, objectSelector: {matchLabels: {v: "1"}}`:                                                         400,
		all + `, objectSelector: {matchLabels: {v: "2"}}`:                                                         201,
		all + `, namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: default}}`:                        400,
		all + `, namespaceSelector: {matchLabels: {v: "1"}}`:                                                      201,
		all + `, matchConditions: [{name: a, expression: "request.namespace == 'default'"}]`:                      400,
		all + `, matchConditions: [{name: a, expression: "object.x == 1"}]`:                                       403,
		all + `, matchConditions: [{name: a, expression: "object.x == 1"}], failurePolicy: Ignore`:                201,
		all + `, matchConditions: [{name: a, expression: "object.x == 1"}, {name: b, expression: "false"}]`:       201,
		all + `, matchConditions: [{name: a, expression: "!authorizer.requestResource.check('skip').allowed()"}]`: 201,
	} {
		addWebhook(c, "validating", "w", fields, responding(hookResponse{}))
		if a := c.do("POST", configMaps+"?dryRun=All", configMap("a", "1")); a.code != code {
			t.Errorf("%s: want %d: %s", fields, code, a.body)
		}
		c.must("DELETE", registrations+"validatingwebhookconfigurations/w", "", 200)
	}
}

func TestWebhookGetsAnEquivalentVersion(t *testing.T) {
	c := newCluster(t, withDynamic(t))
	rules := `rules: [{operations: [CREATE], apiGroups: [autoscaling], apiVersions: [v1], resources: ["*"]}]`
	addWebhook(c, "validating", "exact", rules+", matchPolicy: Exact", denyWithRequest)
	addWebhook(c, "mutating", "old", rules, responding(withPatch(`[{"op":"add","path":"/spec/targetCPUUtilizationPercentage","value":33}]`)))
	a := c.must("POST", "/apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers",
		`{"metadata":{"name":"h"},"spec":{"maxReplicas":2,"scaleTargetRef":{"apiVersion":"apps/v1","kind":"Deployment","name":"d"}}}`, 201)
	mentions(t, string(a.body), `"averageUtilization":33`)
}

func TestWebhooksRunInOrderAndAgain(t *testing.T) {
	c := newCluster(t, withDynamic(t))
	for name, policy := range map[string]string{"a": "IfNeeded", "b": "Never", "c": "Never"} {
		addWebhook(c, "mutating", name, rulesFor("configmaps")+", reinvocationPolicy: "+policy, reviewing(func(r *hookRequest) hookResponse {
			var cm corev1.ConfigMap
			_ = json.Unmarshal(r.Object.Raw, &cm)
			return withPatch(`[{"op":"add","path":"/data/k","value":"` + cm.Data["k"] + name + `"}]`)
		}))
	}
	mentions(t, string(c.must("POST", configMaps, configMap("a", "1"), 201).body), `"k":"1abca"`)
}

func TestMutationHasTheRightsOfTheRequest(t *testing.T) {
	c := newCluster(t, withDynamic(t))
	addWebhook(c, "mutating", "pod", rulesFor("pods"), responding(withPatch(`[{"op":"add","path":"/spec/containers/-","value":{"name":"s","image":"i"}},
		{"op":"remove","path":"/spec/tolerations"},{"op":"add","path":"/metadata/uid","value":"x"},{"op":"add","path":"/status/phase","value":"Failed"}]`)))
	var pod corev1.Pod
	c.must("POST", pods, podBody("p", ""), 201).decode(t, &pod)
	if pod.Spec.Containers[1].ImagePullPolicy == "" || len(pod.Spec.Tolerations) != 2 || pod.UID == "x" || pod.Status.Phase != corev1.PodPending {
		t.Errorf("%+v", pod)
	}
	c.must("POST", admittedApps, admittedApp, 201)
	addWebhook(c, "mutating", "replicas", rulesFor(`"deployments/*"`), responding(withPatch(`[{"op":"add","path":"/spec/replicas","value":9}]`)))
	mentions(t, string(c.must("PUT", admittedApps+"/d/status", admittedApp, 200).body), `"generation":1`, `"replicas":1`)
	c.must("PUT", admittedApps+"/d/scale", `{"spec":{"replicas":1}}`, 200)
	mentions(t, string(c.must("GET", admittedApps+"/d", "", 200).body), `"generation":2`, `"replicas":9`)
	mentions(t, c.must("DELETE", admittedApps+"/d", "", 500).status(t).Message, "not supported for this operation")
}

func TestBrokenWebhooks(t *testing.T) {
	text := func(body string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, body) }
	}
	hang := func(after string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			_, _ = io.WriteString(w, after)
			<-r.Context().Done()
		}
	}
	set := func(path, value string) http.HandlerFunc {
		return responding(withPatch(`[{"op":"add","path":"` + path + `","value":` + value + `}]`))
	}
	nested := func(depth int) string { return strings.Repeat("[", depth) + strings.Repeat("]", depth) }
	const late = "deadline exceeded"
	for name, tc := range map[string]struct {
		handler http.HandlerFunc
		message string
		ignored int // the code under the failure policy Ignore
	}{
		"garbage":         {text("<html>"), "invalid webhook response", 201},
		"no response":     {text("{}"), "response was absent", 201},
		"deep response":   {text(nested(20000)), "invalid webhook response", 201},
		"huge response":   {text(strings.Repeat(" ", 9<<20)), "has more than", 201},
		"status":          {http.NotFound, "status 404", 201},
		"redirect":        {http.RedirectHandler("/other", http.StatusTemporaryRedirect).ServeHTTP, "status 307", 201},
		"closed":          {func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, "failed to call", 201},
		"silent":          {hang(""), late, 201},
		"half a response": {hang(strings.Repeat(" ", 16<<10)), late, 201},
		"other uid":       {responding(hookResponse{UID: "x", Allowed: true}), "expected response.uid", 201},
		"no patch":        {responding(withPatch("{")), "undecodable patch", 201},
		"long patch":      {responding(withPatch("[" + strings.Repeat("{},", 10000) + "{}]")), "10000 operations", 201},
		"wrong path":      {set("/x/y", "1"), "cannot be applied to the object", 500},
		"deep value":      {set("/data/k", nested(1000)), "levels deep", 201},
		"other namespace": {set("/metadata/namespace", `"other"`), "may not change the namespace", 500},
		"other kind":      {set("/kind", `"Secret"`), "not a ConfigMap", 500},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, withDynamic(t))
			fields := rulesFor("configmaps")
			if tc.message == late {
				fields += ", timeoutSeconds: 1"
			}
			addWebhook(c, "mutating", "w", fields, tc.handler)
			message := c.must("POST", configMaps, configMap("a", "1"), 500).status(t).Message
			mentions(t, message, "w.example.com")
			if tc.message != late { // the words for a timeout depend on how far the call got
				mentions(t, message, tc.message)
			}
			c.patch("json-patch+json", registrations+"mutatingwebhookconfigurations/w", `[{"op":"add","path":"/webhooks/0/failurePolicy","value":"Ignore"}]`, 200)
			c.must("POST", configMaps, configMap("a", "1"), tc.ignored)
		})
	}
}

func TestNamespaceIsCheckedAgainAfterAWebhook(t *testing.T) {
	c := newCluster(t, withDynamic(t), func(cfg *api.Config) {
		cfg.Admission.Final = []admission.Step{admission.AfterWebhooks(cfg.Store, admission.NamespaceLifecycle(cfg.Store, cfg.Store))}
	})
	c.must("POST", "/api/v1/namespaces", `{"metadata":{"name":"going"}}`, 201)
	addWebhook(c, "validating", "w", rulesFor("configmaps"), reviewing(func(*hookRequest) hookResponse {
		return hookResponse{Allowed: c.do("DELETE", "/api/v1/namespaces/going", "").code == 200}
	}))
	mentions(t, c.must("POST", "/api/v1/namespaces/going/configmaps", configMap("a", "1"), 403).status(t).Message, "being terminated")
}

func TestWebhookMutatesAConnection(t *testing.T) {
	c := connectable(t, withDynamic(t))
	addWebhook(c, "mutating", "w", rulesFor("pods/exec"), responding(withPatch(`[{"op":"add","path":"/command/0","value":"nice"}]`)))
	mentions(t, c.upgrade(pods+"/p/exec?command=ls&stdout=1"), "command=nice&command=ls&output=1")
}

// followerOf forwards to the leader by HTTP/2, as servers do.
func followerOf(t *testing.T, leader *cluster, change func(*api.Config)) *cluster {
	s := httptest.NewUnstartedServer(leader.handler())
	s.TLS = &tls.Config{ClientAuth: tls.RequestClientCert}
	s.EnableHTTP2 = true
	s.StartTLS()
	t.Cleanup(s.Close)
	transport := s.Client().Transport.(*http.Transport)
	transport.TLSClientConfig.Certificates = s.TLS.Certificates
	follower := newClusterOf(t, leader.store, change, func(cfg *api.Config) { cfg.Forward = transport })
	follower.log.address = s.Listener.Addr().String()
	follower.log.self = false
	follower.url = serve(t, newHTTP(follower.handler()))
	return follower
}

func TestWaitingForAWebhookTakesNoSeat(t *testing.T) {
	oneSeat := func(cfg *api.Config) { cfg.Limits.Writes = 1 }
	leader := newCluster(t, withDynamic(t), oneSeat)
	entered := make(chan struct{}, 4)
	release := make(chan struct{})
	for _, name := range []string{"a", "b"} {
		addWebhook(leader, "validating", name, rulesFor("configmaps"), reviewing(func(*hookRequest) hookResponse {
			entered <- struct{}{}
			<-release
			return hookResponse{Allowed: true}
		}))
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	defer close(release)
	for name, c := range map[string]*cluster{"leader": leader, "follower": followerOf(t, leader, oneSeat)} {
		wg.Go(func() { c.must("POST", configMaps, configMap(name, "1"), 201) })
		<-entered
		<-entered // both webhooks are called side by side
		c.must("POST", pods, podBody(name, ""), 201)
	}
}

func TestAdmissionAnnotatesAForwardedRequest(t *testing.T) {
	leader := newCluster(t, withDynamic(t))
	response := withPatch(`[{"op":"add","path":"/data/k","value":"secret"}]`)
	response.AuditAnnotations = map[string]string{"why": "because"}
	addWebhook(leader, "mutating", "w", rulesFor("configmaps"), responding(response))
	for level, wantPatch := range map[audit.Level]bool{audit.Metadata: false, audit.Request: true} {
		l := &auditLog{Decision: audit.Decision{Level: level}}
		a := followerOf(t, leader, audited(l)).must("POST", configMaps+"?dryRun=All", configMap("a", "1"), 201)
		got := fmt.Sprint(l.take(t, 2)[1].Annotations)
		mentions(t, got, "w.example.com/why:because", `mutation.webhook.admission.k8s.io/round_0_index_0:{"configuration":"w","mutated":true`)
		if strings.Contains(got, "secret") != wantPatch || a.header.Get("X-Holt-Audit-Annotations") != "" {
			t.Errorf("%s: %s, %v", level, got, a.header)
		}
	}
}
