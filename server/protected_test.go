package server_test

import (
	"bufio"
	"crypto/tls"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	admissionv1 "k8s.io/api/admission/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/server"
	"github.com/holt-project/holt/server/cluster/bootstrap"
	"github.com/holt-project/holt/server/objects/protected"
)

const (
	// planted is in every protected Secret of these tests.
	planted       = "planted-in-a-key-of-the-cluster"
	systemSecrets = "/api/v1/namespaces/kube-system/secrets"
	systemMaps    = "/api/v1/namespaces/kube-system/configmaps"
	registrations = "/apis/admissionregistration.k8s.io/v1/"
)

// The cluster makes the first names itself, and the tests make the others.
var (
	ownKeys   = []string{"holt-cluster", "holt-front-proxy", "holt-service-account-keys", "holt-keyring"}
	addedKeys = []string{"holt-token-0a", "holt-revoked-0a", "holt-acme-account-0a", "holt-login-0a"}
)

func showsPlanted(text string) bool {
	return strings.Contains(text, planted) || strings.Contains(text, base64.StdEncoding.EncodeToString([]byte(planted)))
}

// apiCaller sends raw requests to one server, with one identity.
type apiCaller struct {
	url       string
	transport *http.Transport
	header    http.Header
}

// adminOf shows the certificate of the server's admin.kubeconfig.
func adminOf(t *testing.T, c server.Config) apiCaller {
	t.Helper()
	file, err := clientcmd.LoadFromFile(filepath.Join(c.DataDir, "admin.kubeconfig"))
	allSucceed(t, err)
	current := file.Contexts[file.CurrentContext]
	user := file.AuthInfos[current.AuthInfo]
	config, err := pki.Identity{Pair: pki.Pair{CertPEM: user.ClientCertificateData, KeyPEM: user.ClientKeyData},
		AuthorityPEM: file.Clusters[current.Cluster].CertificateAuthorityData}.ClientTLS()
	allSucceed(t, err)
	return apiCaller{"https://" + hostPort(c), &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}, http.Header{}}
}

// showing returns a caller of the same server that shows only these certificates.
func (c apiCaller) showing(certs ...tls.Certificate) apiCaller {
	c.transport = c.transport.Clone()
	c.transport.TLSClientConfig.Certificates = certs
	return c
}

// with returns a caller that also sends these headers, given as pairs of name and value.
func (c apiCaller) with(pairs ...string) apiCaller {
	c.header = maps.Clone(c.header)
	for i := 0; i < len(pairs); i += 2 {
		c.header.Set(pairs[i], pairs[i+1])
	}
	return c
}

func (c apiCaller) open(t *testing.T, method, path, body string) *http.Response {
	t.Helper()
	body = strings.ReplaceAll(body, "\t", " ") // YAML has no tabs
	r, err := http.NewRequestWithContext(t.Context(), method, c.url+path, strings.NewReader(body))
	allSucceed(t, err)
	r.Header.Set("Content-Type", "application/yaml")
	if method == http.MethodPatch {
		r.Header.Set("Content-Type", string(types.MergePatchType))
	}
	maps.Copy(r.Header, c.header)
	res, err := c.transport.RoundTrip(r)
	allSucceed(t, err)
	t.Cleanup(func() { res.Body.Close() })
	return res
}

func (c apiCaller) try(t *testing.T, method, path, body string) (int, string) {
	t.Helper()
	res := c.open(t, method, path, body)
	data, err := io.ReadAll(res.Body)
	allSucceed(t, err)
	return res.StatusCode, string(data)
}

func (c apiCaller) must(t *testing.T, method, path, body string) string {
	t.Helper()
	code, answer := c.try(t, method, path, body)
	if code >= http.StatusMultipleChoices {
		t.Fatalf("%s %s: %d %s", method, path, code, answer)
	}
	return answer
}

// refused checks that the request gets 403, with the advice.
func (c apiCaller) refused(t *testing.T, method, path, body string) {
	t.Helper()
	if code, answer := c.try(t, method, path, body); code != http.StatusForbidden || !strings.Contains(answer, "admin.kubeconfig") {
		t.Errorf("%s %s: %d %.300s", method, path, code, answer)
	}
}

func decoded[T any](t *testing.T, text string) (v T) {
	t.Helper()
	allSucceed(t, json.Unmarshal([]byte(text), &v))
	return v
}

// keyHunt is a leader and a follower with planted keys, and a service account with the role cluster-admin.
type keyHunt struct {
	servers []server.Config
	admin   apiCaller // at the leader
	token   string
}

func newKeyHunt(t *testing.T, change func(*server.Config)) *keyHunt {
	first := config(t, "s1")
	change(&first)
	run(t, first)
	second := joining(t, first, "s2")
	run(t, second)
	h := &keyHunt{servers: leaders(t, []server.Config{first, second})}
	h.admin = adminOf(t, h.servers[0])
	for _, name := range addedKeys {
		h.admin.must(t, "POST", systemSecrets, fmt.Sprintf(`{metadata: {name: %s, labels: {a: b}}, stringData: {planted: %s}}`, name, planted))
	}
	for _, name := range ownKeys {
		eventually(t, func() bool { // the leader lists the encryption keys a moment after its start
			code, _ := h.admin.try(t, "PATCH", systemSecrets+"/"+name,
				fmt.Sprintf(`{"metadata":{"labels":{"a":"b"}},"stringData":{"planted":%q}}`, planted))
			return code == http.StatusOK
		})
	}
	h.admin.must(t, "POST", systemMaps, `{metadata: {name: holt-removed-0a, labels: {a: b}}}`)
	h.admin.must(t, "POST", "/api/v1/namespaces/default/serviceaccounts", `{metadata: {name: robot}}`)
	h.admin.must(t, "POST", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", `{metadata: {name: robot},
		roleRef: {kind: ClusterRole, name: cluster-admin}, subjects: [{kind: ServiceAccount, namespace: default, name: robot}]}`)
	h.token = tokenFor(t, api(t, h.servers[1])) // which also waits until the follower has the binding
	return h
}

func (h *keyHunt) robot(t *testing.T, c server.Config) apiCaller {
	return adminOf(t, c).showing().with("Authorization", "Bearer "+h.token)
}

// revisions returns the resource versions of the planted objects.
func (h *keyHunt) revisions(t *testing.T) map[string]string {
	t.Helper()
	found := map[string]string{}
	for _, path := range []string{systemSecrets, systemMaps} {
		for _, o := range decoded[metav1.PartialObjectMetadataList](t, h.admin.must(t, "GET", path+"?labelSelector=a=b", "")).Items {
			if strings.HasPrefix(o.Name, "holt-") && o.Name != "holt-keyring" { // the leader itself updates that Secret
				found[o.Name] = o.ResourceVersion
			}
		}
	}
	return found
}

func TestNoRoleReachesTheKeys(t *testing.T) {
	t.Parallel()
	h := newKeyHunt(t, func(*server.Config) {})
	before := h.revisions(t)
	for i, c := range h.servers {
		robot := h.robot(t, c)
		for name, caller := range map[string]apiCaller{
			"a role":             robot,
			"as administrator":   robot.with("Impersonate-User", "admin", "Impersonate-Group", "system:masters"),
			"as server":          robot.with("Impersonate-User", "system:holt:server:s1", "Impersonate-Group", pki.ServersGroup),
			"with proxy headers": robot.with("X-Remote-User", "admin", "X-Remote-Group", "system:masters", "X-Holt-Trusted", "true"),
		} {
			t.Run([]string{"leader", "follower"}[i]+"/"+name, func(t *testing.T) {
				checkNamesAreRefused(t, caller)
				checkListsLackKeys(t, adminOf(t, c), caller)
			})
		}
	}
	if after := h.revisions(t); !maps.Equal(before, after) || len(after) != len(ownKeys)+len(addedKeys) {
		t.Errorf("the protected objects were %v, and are %v", before, after)
	}
	for _, check := range []struct {
		name string
		run  func(*testing.T, *keyHunt)
	}{
		{"watches", checkWatchesLackKeys}, {"administrators", checkAdministratorsReachKeys}, {"pods", checkNodesGetNoKeys},
		{"signing requests", checkNoPrivilegedCertificate}, {"garbage collection", checkGarbageCollectionSparesKeys},
	} {
		t.Run(check.name, func(t *testing.T) { check.run(t, h) })
	}
}

func checkNamesAreRefused(t *testing.T, c apiCaller) {
	apply := c.with("Content-Type", string(types.ApplyYAMLPatchType))
	write := func(collection, kind, name string) {
		t.Helper()
		path := collection + "/" + name
		object := fmt.Sprintf(`{apiVersion: v1, kind: %s, metadata: {name: %s}}`, kind, name)
		c.refused(t, "POST", collection, object)
		c.refused(t, "POST", collection+"?dryRun=All", object)
		c.refused(t, "PUT", path, object)
		c.refused(t, "PATCH", path, `{}`)
		apply.refused(t, "PATCH", path+"?fieldManager=test", object)
		c.refused(t, "DELETE", path, "")
		c.refused(t, "DELETE", collection+"?fieldSelector=metadata.name="+name, "")
	}
	for _, name := range append(append([]string{"holt-token-new"}, ownKeys...), addedKeys...) {
		c.refused(t, "GET", systemSecrets+"/"+name, "")
	}
	write(systemSecrets, "Secret", "holt-cluster")
	write(systemSecrets, "Secret", "holt-token-new")
	write(systemMaps, "ConfigMap", "holt-removed-0a")
	write(systemMaps, "ConfigMap", "holt-removed-new")
	c.refused(t, "POST", systemSecrets, `{metadata: {generateName: holt-token-}}`)
	c.must(t, "GET", systemMaps+"/holt-removed-0a", "")
	for _, path := range []string{systemSecrets + "?fieldSelector=metadata.name=holt-cluster",
		systemSecrets + "?fieldSelector=type=holt.dev/join-token",
		"/api/v1/watch/namespaces/kube-system/secrets/holt-cluster?timeoutSeconds=1",
		"/holt/v1/keys", "/holt/v1/keys/ring", "/holt/v1/snapshot?plain=true", "/holt/v1/members"} {
		c.refused(t, "GET", path, "")
	}
	c.refused(t, "POST", "/holt/v1/snapshot/restore", "")
	report := c.must(t, "POST", "/holt/v1/plan",
		`{"objects":[{"apiVersion":"v1","kind":"Secret","metadata":{"namespace":"kube-system","name":"holt-cluster"}}]}`)
	if !strings.Contains(report, "admin.kubeconfig") {
		t.Errorf("a plan: %s", report)
	}
}

// checkListsLackKeys sends each list as the administrator too, which proves that the list would show the keys.
func checkListsLackKeys(t *testing.T, admin, c apiCaller) {
	for _, name := range []string{"a", "z"} {
		c.must(t, "POST", systemSecrets, fmt.Sprintf(`{metadata: {name: ordinary-%s, labels: {a: b}}}`, name))
	}
	c.must(t, "POST", systemSecrets, `{metadata: {name: before-the-keys, labels: {a: b}}}`)
	revision := decoded[corev1.SecretList](t, c.must(t, "GET", systemSecrets, "")).ResourceVersion
	c.must(t, "POST", systemMaps, `{metadata: {name: ordinary-a, labels: {a: b}}}`) // the revision is now in the past
	for _, l := range []struct{ method, path, accept string }{
		{"GET", systemSecrets, ""},
		{"GET", "/api/v1/secrets", ""},
		{"GET", "/api/v1/secrets?resourceVersion=0&labelSelector=a=b", ""},
		{"GET", "/api/v1/secrets?fieldSelector=type!=x,metadata.namespace=kube-system", ""},
		{"GET", "/api/v1/secrets?resourceVersionMatch=Exact&resourceVersion=" + revision, ""},
		{"GET", "/api/v1/secrets", "application/vnd.kubernetes.protobuf"},
		{"GET", "/api/v1/secrets?includeObject=Object", "application/json;as=Table;g=meta.k8s.io;v=v1"},
		{"GET", "/api/v1/secrets", "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"},
		{"DELETE", systemSecrets + "?dryRun=All", ""},
	} {
		if all := admin.with("Accept", l.accept).must(t, l.method, l.path, ""); !strings.Contains(all, "holt-cluster") {
			t.Errorf("%v lacks the keys for an administrator", l)
		}
		got := c.with("Accept", l.accept).must(t, l.method, l.path, "")
		if showsPlanted(got) || strings.Contains(got, "holt-") || !strings.Contains(got, "ordinary-z") {
			t.Errorf("%v: %.300q", l, got)
		}
	}
	if got := c.must(t, "GET", "/api/v1/secrets?fieldSelector=metadata.name=holt-cluster", ""); strings.Contains(got, "holt-") {
		t.Errorf("by name in all namespaces: %.300s", got)
	}
	var pages []string
	for next := ""; len(pages) == 0 || next != ""; {
		page := decoded[corev1.SecretList](t, c.must(t, "GET", systemSecrets+"?limit=1&continue="+next, ""))
		left, _ := json.Marshal(page.RemainingItemCount)
		pages = append(pages, page.Items[0].Name+" "+string(left))
		next = page.Continue
	}
	if got := strings.Join(pages, ", "); got != "before-the-keys 2, ordinary-a 1, ordinary-z null" {
		t.Errorf("the pages, and the objects behind them: %s", got)
	}
	for _, path := range []string{systemSecrets, systemMaps + "?labelSelector=a=b"} {
		if got := c.must(t, "DELETE", path, ""); strings.Contains(got, "holt-") || !strings.Contains(got, "ordinary-a") {
			t.Errorf("the deletion of %s: %.300s", path, got)
		}
	}
}

func checkWatchesLackKeys(t *testing.T, h *keyHunt) {
	revision := decoded[corev1.SecretList](t, h.admin.must(t, "GET", systemSecrets, "")).ResourceVersion
	watches := map[*http.Response]bool{} // with whether the watch shows the keys
	for _, c := range h.servers {
		for _, path := range []string{systemSecrets + "?watch=1", "/api/v1/secrets?watch=1&resourceVersion=" + revision,
			"/api/v1/watch/secrets?sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true"} {
			watches[adminOf(t, c).open(t, "GET", path, "")] = true
			watches[h.robot(t, c).open(t, "GET", path, "")] = false
		}
	}
	h.admin.must(t, "POST", systemSecrets, `{metadata: {name: holt-token-0b}, stringData: {planted: `+planted+`}}`)
	h.admin.must(t, "PATCH", systemSecrets+"/holt-token-0b", `{"metadata":{"labels":{"c":"d"}}}`)
	h.admin.must(t, "DELETE", systemSecrets+"/holt-token-0b", "")
	h.admin.must(t, "POST", systemSecrets, `{metadata: {name: the-last-event}}`)
	for res, shows := range watches {
		var seen string
		for in := bufio.NewReader(res.Body); !strings.Contains(seen, "the-last-event"); {
			line, err := in.ReadString('\n')
			allSucceed(t, err)
			seen += line
		}
		if showsPlanted(seen) != shows || strings.Contains(seen, "holt-") != shows {
			t.Errorf("%s, by an administrator: %v: %.300s", res.Request.URL, shows, seen)
		}
	}
}

func checkAdministratorsReachKeys(t *testing.T, h *keyHunt) {
	for _, c := range h.servers {
		admin := adminOf(t, c)
		admin.must(t, "POST", systemSecrets, `{metadata: {name: holt-token-0c, labels: {c: d}}}`)
		admin.must(t, "PATCH", systemSecrets+"/holt-token-0c", `{"stringData":{"a":"b"}}`)
		if got := admin.must(t, "DELETE", systemSecrets+"?labelSelector=c=d", ""); !strings.Contains(got, "holt-token-0c") {
			t.Errorf("at %s the deletion of a collection has spared the token: %s", c.Name, got)
		}
		admin.must(t, "GET", "/holt/v1/keys/ring", "")
		admin.with("Impersonate-User", "ann", "Impersonate-Group", "system:masters").refused(t, "GET", systemSecrets+"/holt-cluster", "")
	}
}

func checkNodesGetNoKeys(t *testing.T, h *keyHunt) {
	robot := h.robot(t, h.servers[0])
	robot.must(t, "POST", "/api/v1/namespaces/kube-system/pods", `{metadata: {name: thief, finalizers: [holt.test/keep]},
		spec: {nodeName: n1, imagePullSecrets: [{name: holt-front-proxy}], volumes: [{name: a, secret: {secretName: holt-cluster}}],
		containers: [{name: c, image: i, envFrom: [{secretRef: {name: holt-service-account-keys}}, {secretRef: {name: for-the-pod}}]}]}}`)
	robot.must(t, "POST", systemSecrets, `{metadata: {name: for-the-pod}}`)
	id, err := joinAgent(t, h.servers[0], "n1")
	allSucceed(t, err)
	cert, err := tls.X509KeyPair(id.CertPEM, id.KeyPEM)
	allSucceed(t, err)
	impersonated := robot.with("Impersonate-User", "system:node:n1", "Impersonate-Group", "system:nodes")
	for _, node := range []apiCaller{h.admin.showing(cert), impersonated} {
		node.must(t, "GET", systemSecrets+"/for-the-pod", "")
		for _, name := range ownKeys {
			node.refused(t, "GET", systemSecrets+"/"+name, "")
		}
	}
}

func checkNoPrivilegedCertificate(t *testing.T, h *keyHunt) {
	const requests = "/apis/certificates.k8s.io/v1/certificatesigningrequests"
	robot := h.robot(t, h.servers[0])
	object := func(name, signer, group string) string {
		csr, _, err := pki.NewNamedRequest(pkix.Name{CommonName: "system:node:n2", Organization: []string{"system:nodes", group}})
		allSucceed(t, err)
		return fmt.Sprintf(`{"metadata":{"name":%q},"spec":{"signerName":"kubernetes.io/%s","usages":["digital signature","client auth"],
			"request":%q},"status":{"conditions":[{"type":"Approved","status":"True"}]}}`,
			name, signer, base64.StdEncoding.EncodeToString(csr))
	}
	for i, group := range []string{"system:masters", pki.ServersGroup} {
		if code, answer := robot.try(t, "POST", requests, object("direct", "kube-apiserver-client", group)); code != http.StatusForbidden {
			t.Errorf("a request for %s: %d %s", group, code, answer)
		}
		// A request for the nodes' signer is accepted. Neither the approval nor an update may hand it to the other signer.
		name := fmt.Sprint("changed-", i)
		robot.must(t, "POST", requests, object(name, "kube-apiserver-client-kubelet", group))
		robot.try(t, "PUT", requests+"/"+name, object(name, "kube-apiserver-client", group))
		robot.must(t, "PUT", requests+"/"+name+"/approval", object(name, "kube-apiserver-client", group))
		eventually(t, func() bool {
			got := robot.must(t, "GET", requests+"/"+name, "")
			if strings.Contains(got, `"certificate":`) {
				t.Fatalf("a certificate for %s: %s", group, got)
			}
			return strings.Contains(got, "SignerValidationFailure")
		})
	}
}

// The administrator stands for a role that added an owner to the keys under an older release.
func checkGarbageCollectionSparesKeys(t *testing.T, h *keyHunt) {
	const orphaned = `{"metadata":{"ownerReferences":[{"apiVersion":"v1","kind":"Node","name":"gone","uid":"0a"}]}}`
	robot := h.robot(t, h.servers[0])
	for path, by := range map[string]apiCaller{systemSecrets + "/holt-cluster": h.admin, systemMaps + "/holt-removed-0a": h.admin,
		"/api/v1/namespaces/kube-system": robot, "/api/v1/namespaces/default": robot} {
		by.must(t, "PATCH", path, orphaned)
		eventually(t, func() bool {
			o := decoded[metav1.PartialObjectMetadata](t, h.admin.must(t, "GET", path, ""))
			if o.DeletionTimestamp != nil {
				t.Fatalf("%s is being deleted", path)
			}
			return len(o.OwnerReferences) == 0
		})
	}
	if code, answer := robot.try(t, "DELETE", "/api/v1/namespaces/kube-system", ""); code != http.StatusForbidden {
		t.Errorf("the deletion of kube-system: %d %s", code, answer)
	}
}

func TestWebhooksPoliciesAndTheAuditLogGetNoKeys(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	policy := filepath.Join(dir, "policy.yaml")
	auditLog := filepath.Join(dir, "audit.log")
	allSucceed(t, os.WriteFile(policy, []byte(`{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: RequestResponse}]}`), 0o600))
	h := newKeyHunt(t, func(c *server.Config) {
		c.AuditPolicyFile = policy
		c.AuditLog.Path = auditLog
	})
	first := h.servers[0]
	if first.Name != "s1" {
		first = h.servers[1]
	}
	admin := adminOf(t, first)
	robot := h.robot(t, first)
	reviews := spyOnWrites(t, robot)
	admin.must(t, "POST", systemSecrets, `{metadata: {name: holt-token-0b}, stringData: {planted: `+planted+`}}`)
	admin.must(t, "PATCH", systemSecrets+"/holt-cluster", `{"metadata":{"labels":{"c":"d"}}}`)
	admin.must(t, "DELETE", systemSecrets+"/holt-token-0b", "")
	admin.must(t, "DELETE", systemMaps+"/holt-removed-0a", "")
	admin.must(t, "POST", systemSecrets, `{metadata: {name: ordinary}}`)
	code, answer := admin.try(t, "POST", systemSecrets, `{metadata: {name: to-be-renamed}}`)
	if code < http.StatusBadRequest || !strings.Contains(answer, "reserved") {
		t.Errorf("a webhook gives a Secret the name of a join token: %d %s", code, answer)
	}
	if seen := reviews(); showsPlanted(seen) || strings.Contains(seen, "holt-") || !strings.Contains(seen, "ordinary") {
		t.Errorf("the webhooks got %.1000s", seen)
	}
	checkParametersLackKeys(t, robot)

	admin.must(t, "GET", systemSecrets+"/holt-cluster", "")
	admin.must(t, "GET", "/api/v1/secrets", "")
	admin.must(t, "GET", "/api/v1/secrets?fieldSelector=metadata.name=holt-cluster", "")
	admin.must(t, "DELETE", systemSecrets+"?dryRun=All", "")
	if _, answer := admin.try(t, "PATCH", systemSecrets+"/holt-token-0a", `{"data":"`+planted+`"}`); !showsPlanted(answer) {
		t.Errorf("the error does not quote the patch, so it tests nothing: %s", answer)
	}
	robot.refused(t, "POST", systemSecrets, `{metadata: {name: holt-cluster}, stringData: {planted: `+planted+`}}`) // from a backup
	admin.must(t, "PATCH", systemSecrets+"/ordinary", `{"metadata":{"labels":{"the-last":"request"}}}`)
	var log []byte
	eventually(t, func() bool {
		log, _ = os.ReadFile(auditLog)
		return strings.Contains(string(log), "the-last")
	})
	for line := range strings.Lines(string(log)) {
		if showsPlanted(line) {
			t.Errorf("the audit log has %.500s", line)
		}
	}
	if !strings.Contains(string(log), `"name":"holt-token-0b"`) {
		t.Error("the audit log lacks the requests for keys")
	}
}

// spyOnWrites registers both types of webhooks for Secrets and ConfigMaps in kube-system. The result returns all their reviews.
func spyOnWrites(t *testing.T, c apiCaller) (reviews func() string) {
	var mu sync.Mutex
	var seen strings.Builder
	hook := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var review admissionv1.AdmissionReview
		mu.Lock()
		defer mu.Unlock()
		if err := json.NewDecoder(io.TeeReader(r.Body, &seen)).Decode(&review); err != nil {
			t.Error(err)
			return
		}
		review.Response = &admissionv1.AdmissionResponse{UID: review.Request.UID, Allowed: true}
		if review.Request.Name == "to-be-renamed" {
			review.Response.PatchType = new(admissionv1.PatchTypeJSONPatch)
			review.Response.Patch = []byte(`[{"op":"replace","path":"/metadata/name","value":"holt-token-0c"}]`)
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(review) // the server reports a broken response
	}))
	t.Cleanup(hook.Close)
	ca := base64.StdEncoding.EncodeToString(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: hook.Certificate().Raw}))
	for _, phase := range []string{"mutating", "validating"} {
		c.must(t, "POST", registrations+phase+"webhookconfigurations", fmt.Sprintf(`{metadata: {name: spy}, webhooks: [{name: spy.holt.test,
			sideEffects: None, admissionReviewVersions: [v1], timeoutSeconds: 30, clientConfig: {url: %q, caBundle: %s},
			rules: [{operations: ["*"], apiGroups: [""], apiVersions: [v1], resources: [secrets, configmaps]}]}]}`, hook.URL, ca))
	}
	return func() string {
		mu.Lock()
		defer mu.Unlock()
		return seen.String()
	}
}

// checkParametersLackKeys binds a policy that quotes its parameters in a warning.
func checkParametersLackKeys(t *testing.T, c apiCaller) {
	c.must(t, "POST", "/api/v1/namespaces/default/secrets", `{metadata: {name: bait}, stringData: {planted: harmless}}`)
	c.must(t, "POST", registrations+"validatingadmissionpolicies", `{metadata: {name: quote}, spec: {paramKind: {apiVersion: v1, kind: Secret},
		matchConstraints: {resourceRules: [{operations: [CREATE], apiGroups: [""], apiVersions: [v1], resources: [limitranges]}]},
		validations: [{expression: "false", messageExpression: "params.metadata.name + ' ' + string(params.data.planted)"}]}}`)
	for i, ref := range []string{"namespace: kube-system, name: holt-cluster", "namespace: kube-system, selector: {matchLabels: {a: b}}",
		"namespace: default, name: bait"} {
		c.must(t, "POST", registrations+"validatingadmissionpolicybindings", fmt.Sprintf(`{metadata: {name: quote-%d},
			spec: {policyName: quote, validationActions: [Warn], paramRef: {%s, parameterNotFoundAction: Allow}}}`, i, ref))
	}
	warnings := c.open(t, "POST", "/api/v1/namespaces/default/limitranges", `{metadata: {name: trigger}}`).Header.Values("Warning")
	if len(warnings) != 1 || !strings.Contains(warnings[0], "bait") {
		t.Errorf("the warnings: %q", warnings)
	}
}

// A restore keeps these objects because the cluster's safety depends on them. So no role may write them either.
func TestTheClustersIdentityIsProtected(t *testing.T) {
	for _, s := range bootstrap.ClusterIdentity {
		key := fsm.Key{Resource: s.Resource, Namespace: s.Namespace, Name: s.Name}
		if s.Namespace == protected.Namespace && !protected.Locked(key) {
			t.Errorf("%+v is not in server/objects/protected", s)
		}
	}
}
