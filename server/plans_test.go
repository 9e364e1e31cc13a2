package server_test

import (
	"cmp"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	admissionv1 "k8s.io/api/admission/v1"
	registrationv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/cli/manifests"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
)

func planOf(t *testing.T, cl *client.Client, text string) (r holtapi.PlanReport, err error) {
	objects, err := manifests.Read([]string{"-"}, false, strings.NewReader(text), holtapi.MaxPlanRequest)
	if err == nil {
		err = cl.Do(t.Context(), client.Request{Method: http.MethodPost, Path: holtapi.PathPlan, Body: holtapi.PlanRequest{Objects: objects, Namespace: "new"}}, &r)
	}
	return r, err
}

// awaitPlan asks again if the client has hung up after a late ping. The abandoned plan keeps its place for a moment.
func awaitPlan(t *testing.T, cl *client.Client, text string) (r holtapi.PlanReport, err error) {
	t.Helper()
	eventually(t, func() bool {
		r, err = planOf(t, cl, text)
		return !errors.Is(err, os.ErrDeadlineExceeded) && !apierrors.IsTooManyRequests(err)
	})
	return r, err
}

func newWorkload(replicas int, argument string) string {
	return fmt.Sprintf(`---
{apiVersion: v1, kind: Namespace, metadata: {name: new}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {replicas: %d, selector: {matchLabels: {a: b}},
  template: {metadata: {labels: {a: b}}, spec: {containers: [{name: c, image: i, args: [%s]}]}}}}
`, replicas, argument)
}

func TestAPlanCallsWebhooksAsADryRunAndWritesNothing(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	run(t, c)
	cl := api(t, c)
	var calls atomic.Int32
	second := sync.OnceValue(func() error {
		_, err := planOf(t, cl, newWorkload(0, "a"))
		return err
	})
	hook := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var review admissionv1.AdmissionReview
		if err := json.NewDecoder(r.Body).Decode(&review); err != nil {
			t.Error(err)
			return
		}
		calls.Add(1)
		if req := review.Request; !*req.DryRun || !strings.Contains(string(req.Options.Raw), `"dryRun":["All"]`) {
			t.Errorf("%s of %s is no dry run", req.Operation, req.Kind)
		}
		if err := second(); !apierrors.IsTooManyRequests(err) {
			t.Errorf("a second plan of the same user: %v", err)
		}
		review.Response = &admissionv1.AdmissionResponse{UID: review.Request.UID, Allowed: review.Request.Kind.Kind != "Pod", Result: &metav1.Status{Message: "not today"}}
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(review); err != nil {
			t.Error(err)
		}
	}))
	defer hook.Close()
	allSucceed(t, cl.Create(t.Context(), registrationv1.SchemeGroupVersion.WithResource("validatingwebhookconfigurations"),
		&registrationv1.ValidatingWebhookConfiguration{ObjectMeta: metav1.ObjectMeta{Name: "hook"}, Webhooks: []registrationv1.ValidatingWebhook{{
			Name: "hook.holt.test", SideEffects: new(registrationv1.SideEffectClassNoneOnDryRun), AdmissionReviewVersions: []string{"v1"}, TimeoutSeconds: new(int32(30)),
			ClientConfig: registrationv1.WebhookClientConfig{URL: &hook.URL, CABundle: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: hook.Certificate().Raw})},
			Rules: []registrationv1.RuleWithOperations{{Operations: []registrationv1.OperationType{"*"},
				Rule: registrationv1.Rule{APIGroups: []string{"*"}, APIVersions: []string{"*"}, Resources: []string{"pods", "deployments", "deployments/status"}}}},
		}}}))
	r, err := planOf(t, cl, newWorkload(2, "a"))
	if err != nil || r.Incomplete != "" || len(r.Blocked) != 1 || !strings.Contains(r.Blocked[0].Reason, "not today") || calls.Load() < 3 {
		t.Errorf("%+v, %v, %d calls", r, err, calls.Load())
	}
	if err := cl.Get(t.Context(), namespaces, "", "new", &corev1.Namespace{}); !apierrors.IsNotFound(err) {
		t.Errorf("the plan's namespace: %v", err)
	}
}

func TestAPlanOfAnEdit(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	run(t, c)
	cl := api(t, c)
	allSucceed(t, cl.Create(t.Context(), configMaps, &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "edited"},
		Data: map[string]string{"a": "one", "b": "two", "meanwhile": "stays"}}))
	const before = "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: edited\n  resourceVersion: '1'\ndata:\n  a: one\n  b: two\n"
	for _, c := range []struct{ old, new, want, patch string }{
		{"one", "three", "change [{data.a one three}]", `{"data":{"a":"three"}}`},
		{"  b: two\n", "", "change [{data.b two <nil>}]", `{"data":{"b":null}}`},
		{"\n", " # a comment\r\n", "unchanged", ""},
		{"edited", "other", "must keep", ""},
		{before, "", "must keep", ""},
		{"\ndata", "\ndate", `unknown field "date"`, ""},
		{"  b:", "  a:", "line 8", ""},
		{"  b:", "\tb:", "tab", ""},
		{"two\n", "two\n---\nkind: Pod\n", "second document", ""},
	} {
		var r holtapi.PlanReport
		edit := &holtapi.PlanEdit{Before: before, After: strings.ReplaceAll(before, c.old, c.new)}
		eventually(t, func() bool {
			return cl.Do(t.Context(), client.Request{Method: http.MethodPost, Path: holtapi.PathPlan, Body: holtapi.PlanRequest{Edit: edit}}, &r) == nil
		})
		o := r.Objects[0]
		if got := fmt.Sprintln(o.Action, o.Fields, o.Reason); !strings.Contains(got, c.want) || cmp.Or(o.Patch, &holtapi.PlanPatch{}).Body != c.patch {
			t.Errorf("%q to %q: %s, patch %v", c.old, c.new, got, o.Patch)
		}
	}
}

func TestAPlanOfNewObjects(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	run(t, c)
	cl := api(t, c)
	const secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: login}\n"
	const created = "create /api/v1/namespaces/default/secrets;"
	for text, want := range map[string]string{
		"---\n" + secret + "---\n# a comment\n":                        created,
		secret + "---\n" + secret:                                      created + `refused the YAML contains this object more than once`,
		"{apiVersion: v1, kind: Namespace, metadata: {name: default}}": `refused namespaces "default" already exists; choose another name`,
		"{apiVersion: v1, kind: Secret, metadata: {generateName: a-}}": "refused metadata.generateName is not supported",
		secret + "---\na: 1\na: 2\n":                                   "refused document 2: line 2",
		"# a comment":                                                  "refused the YAML contains no object",
		"words":                                                        "refused a manifest must have an apiVersion and a kind",
	} {
		var r holtapi.PlanReport
		eventually(t, func() bool {
			return cl.Do(t.Context(), client.Request{Method: http.MethodPost, Path: holtapi.PathPlan, Body: holtapi.PlanRequest{Create: text}}, &r) == nil
		})
		got := ""
		for _, o := range r.Objects {
			got += fmt.Sprintf("%s %s%s;", o.Action, o.Reason, cmp.Or(o.Post, &holtapi.PlanPost{}).Path)
		}
		if !strings.HasPrefix(got, want) {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

func TestAPlanWithoutObjectsReportsWhatTheClusterSupports(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	run(t, c)
	cl := api(t, c)
	eventually(t, func() bool {
		var r holtapi.PlanReport
		err := cl.Do(t.Context(), client.Request{Method: http.MethodPost, Path: holtapi.PathPlan, Body: holtapi.PlanRequest{Namespace: "new"}}, &r)
		return err == nil && r.ComposeRules
	})
}

func TestAPlanIsBounded(t *testing.T) {
	c := config(t, "s1")
	run(t, c)
	r, err := awaitPlan(t, api(t, c), newWorkload(1e9, strings.Repeat("x", 200<<10)))
	if err != nil || !strings.Contains(r.Incomplete, "try again with fewer") || r.Succeeds() {
		t.Errorf("%+v, %v", r, err)
	}
	if _, err := awaitPlan(t, api(t, c), strings.Repeat(`{"apiVersion":"v1","kind":"Pod"}`, 5001)); !apierrors.IsBadRequest(err) {
		t.Errorf("too many objects: %v", err)
	}
}

func TestAPlanAllocatesDevices(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	run(t, c)
	r, err := awaitPlan(t, api(t, c), `---
{apiVersion: v1, kind: Namespace, metadata: {name: new}}
---
{apiVersion: v1, kind: Node, metadata: {name: n1}, status: {capacity: {pods: 10}}}
---
{apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: {name: gpu}, spec: {}}
---
{apiVersion: resource.k8s.io/v1, kind: ResourceSlice, metadata: {name: n1},
  spec: {driver: example.com, nodeName: n1, pool: {name: n1, generation: 1, resourceSliceCount: 1}, devices: [{name: only}]}}
---
{apiVersion: resource.k8s.io/v1, kind: ResourceClaimTemplate, metadata: {name: gpu},
  spec: {spec: {devices: {requests: [{name: r, exactly: {deviceClassName: gpu}}]}}}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {replicas: 2, selector: {matchLabels: {a: b}},
  template: {metadata: {labels: {a: b}}, spec: {containers: [{name: c, image: i}], tolerations: [{operator: Exists}],
    resourceClaims: [{name: gpu, resourceClaimTemplateName: gpu}]}}}}
`)
	pods := fmt.Sprint(r.Pods)
	if err != nil || len(r.Pods) != 2 || !strings.Contains(pods, "create n1") || !strings.Contains(pods, "cannot allocate all claims") {
		t.Errorf("%+v, %v", r, err)
	}
}
