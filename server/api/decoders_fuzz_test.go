package api_test

import (
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds"
)

// asker returns a function that makes requests of a server with one ConfigMap "a", whose state they must not change,
// and fails on what only a server's fault explains.
func asker(f *testing.F) func(t *testing.T, method, path, query, media, body string) {
	f.Helper()
	c := newClusterOf(f, fsm.New(kinds.Builtin().Schema(), 0))
	h := c.handler()
	ask := func(method, path, query, media, body string) *httptest.ResponseRecorder {
		r := httptest.NewRequest("GET", "/", strings.NewReader(body))
		r.Method = method
		r.URL = &url.URL{Path: path, RawQuery: query}
		r.Header.Set("Content-Type", media)
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		return w
	}
	ask("POST", "/api/v1/namespaces", "", "application/json", `{"metadata":{"name":"default"}}`)
	ask("POST", configMaps, "", "application/json", configMap("a", "1"))
	before := c.store.View().Revision()
	return func(t *testing.T, method, path, query, media, body string) {
		w := ask(method, path, query, media, body)
		// Kubernetes has no Status for a configuration that does not fit its type, and answers like this.
		unfit := strings.Contains(w.Body.String(), "failed to create typed patch object")
		if w.Code >= 500 && !unfit {
			t.Errorf("%s %s?%s: %d %s", method, path, query, w.Code, w.Body)
		}
		if now := c.store.View().Revision(); now != before {
			t.Errorf("%s %s?%s has changed the state", method, path, query)
		}
	}
}

const dry = "dryRun=All&fieldManager=f&force=true&fieldValidation="

func FuzzJSONBody(f *testing.F) {
	ask := asker(f)
	for _, s := range []string{configMap("b", "1"), podBody("p", `"nodeName":"n",`), deployment("d", `"replicas":1e3,`), `{"metadata":{"name":"x","name":"y"},"data":null}`,
		`{"metadata":{"name":"\u0000","creationTimestamp":"2030-01-01T00:00:00Z","managedFields":[{}]}}`, `{"spec":{"containers":[{"resources":{"limits":{"cpu":"1e99","memory":-1}}}]}}`} {
		f.Add(s, "Strict")
		f.Add(s, "Warn")
	}
	f.Fuzz(func(t *testing.T, body, directive string) {
		for _, path := range []string{configMaps, pods, deployments} {
			ask(t, "POST", path, dry+url.QueryEscape(directive), "application/json", body)
		}
	})
}

func FuzzYAMLBody(f *testing.F) {
	ask := asker(f)
	for _, s := range []string{"metadata: {name: b}\ndata: {a: &x b, c: *x}", "a: &a [*a]", "? {a: b}\n: c", "metadata:\n  name: !!binary YQ==\n<<: {data: {a: b}}",
		"%YAML 1.2\n---\nkind: ConfigMap\n...\n---\nkind: Pod", "data: {a: 0x1F, b: 1_000, c: .inf, d: ~, e: 2001-01-01}"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, body string) {
		ask(t, "POST", configMaps, dry+"Strict", "application/yaml", body)
		ask(t, "PATCH", configMaps+"/a", dry+"Strict", applyYAML, body)
	})
}

func FuzzProtobufBody(f *testing.F) {
	ask := asker(f)
	for _, o := range []struct {
		kind string
		obj  interface{ Marshal() ([]byte, error) }
	}{
		{"ConfigMap", &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "b", Labels: map[string]string{"a": "b"}}, BinaryData: map[string][]byte{"x": {1}}}},
		{"Pod", &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "p"}, Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "c", Image: "i"}}}}},
	} {
		raw, err := o.obj.Marshal()
		if err != nil {
			f.Fatal(err)
		}
		u := runtime.Unknown{TypeMeta: runtime.TypeMeta{APIVersion: "v1", Kind: o.kind}, Raw: raw}
		data, err := u.Marshal()
		if err != nil {
			f.Fatal(err)
		}
		f.Add("k8s\x00" + string(data))
	}
	f.Fuzz(func(t *testing.T, body string) {
		for _, path := range []string{configMaps, pods} {
			ask(t, "POST", path, dry+"Strict", "application/vnd.kubernetes.protobuf", body)
		}
		ask(t, "DELETE", configMaps+"/a", "dryRun=All", "application/vnd.kubernetes.protobuf", body)
	})
}

func FuzzPatch(f *testing.F) {
	ask := asker(f)
	for _, s := range []string{`[{"op":"add","path":"/data/x","value":{}},{"op":"move","from":"/data","path":"/metadata/labels"},{"op":"test","path":"/data/k","value":"1"}]`,
		`[{"op":"replace","path":"","value":null}]`, `[{"op":"copy","from":"","path":"/data/x"}]`, `{"data":{"k":null,"$patch":"replace"}}`,
		`{"metadata":{"finalizers":["a/b"],"$setElementOrder/finalizers":["x"],"$deleteFromPrimitiveList/finalizers":[1]}}`,
		`{"metadata":{"ownerReferences":[{"uid":"a","$patch":"delete"}],"$retainKeys":["name"]}}`, appliedMap("a", "k", "2")} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, body string) {
		for _, media := range []string{"application/json-patch+json", "application/merge-patch+json", "application/strategic-merge-patch+json", applyYAML} {
			ask(t, "PATCH", configMaps+"/a", dry+"Warn", media, body)
		}
	})
}

func FuzzSelectors(f *testing.F) {
	ask := asker(f)
	for _, s := range [][2]string{{"a in (b,c),!d", "metadata.name!=x"}, {"a=b,c!=d,e notin (f)", "metadata.name=a,metadata.namespace=default"},
		{"x>1,y<2", `metadata.name=a\,b`}, {"((,", "spec.x=1"}, {"a=" + strings.Repeat("x", 100), "=,=="}} {
		f.Add(s[0], s[1])
	}
	f.Fuzz(func(t *testing.T, labels, fields string) {
		q := url.Values{"labelSelector": {labels}, "fieldSelector": {fields}}
		ask(t, "GET", configMaps, q.Encode(), "", "")
		q.Set("dryRun", "All")
		ask(t, "DELETE", configMaps, q.Encode(), "", "")
	})
}

func FuzzOptions(f *testing.F) {
	ask := asker(f)
	for _, s := range []string{"limit=-1&continue=x", "resourceVersion=0&resourceVersionMatch=NotOlderThan", "limit=9999999999999999999999",
		"timeout=-1s&pretty=1", "includeObject=Object&sendInitialEvents=1", "gracePeriodSeconds=x&propagationPolicy=y&orphanDependents=z", "fieldManager=%00&force=2", "a;b=%zz"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, query string) {
		if q, err := url.ParseQuery(query); err != nil || q.Get("watch") != "" || len(q.Get("resourceVersion")) > 1 || q.Get("resourceVersion") > "2" {
			return // a watch does not end, and a revision of the future is waited for
		}
		ask(t, "GET", configMaps, query, "", "")
		ask(t, "GET", configMaps+"/a", query, "", "")
		for _, method := range []string{"POST", "PUT", "PATCH", "DELETE"} {
			ask(t, method, configMaps+"/a", query+"&dryRun=All", "application/json", "")
		}
	})
}
