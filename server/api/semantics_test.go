package api_test

import (
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func deployment(name, extra string) string {
	return `{"apiVersion":"apps/v1","kind":"Deployment","metadata":{"name":"` + name + `","labels":{"a":"b"}},"spec":{` + extra + `"replicas":2,` +
		`"selector":{"matchLabels":{"a":"b"}},"template":{"metadata":{"labels":{"a":"b"}},"spec":{"containers":[{"name":"c","image":"i"}]}}}}`
}

// What strict validation refuses is what a warning says, in the words that Kubernetes' own suite looks for.
func TestFieldValidation(t *testing.T) {
	c := newCluster(t)
	bad := deployment("d", `"unknownField":"foo","replicas":1,`)
	const (
		unknown   = `unknown field "spec.unknownField"`
		duplicate = `duplicate field "spec.replicas"`
	)
	c.must("POST", deployments, deployment("old", ""), 201)
	for _, r := range []struct{ method, path, body, media string }{
		{"POST", deployments + "?dryRun=All&", bad, "application/json"},
		{"PUT", deployments + "/old?", strings.Replace(bad, `"name":"d"`, `"name":"old"`, 1), "application/json"},
		{"PATCH", deployments + "/old?", `{"spec":{"unknownField":"foo","replicas":1,"replicas":2}}`, "application/merge-patch+json"},
		{"PATCH", deployments + "/old?", `{"spec":{"unknownField":"foo","replicas":1,"replicas":2}}`, "application/strategic-merge-patch+json"},
		{"PATCH", deployments + "/old?", `[{"op":"add","path":"/spec/unknownField","value":1,"value":2}]`, "application/json-patch+json"},
		{"PATCH", deployments + "/d?fieldManager=m&force=true&dryRun=All&",
			"apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: d, labels: {a: b}}\nspec:\n  unknownField: foo\n  replicas: 1\n  replicas: 2\n" +
				"  selector: {matchLabels: {a: b}}\n  template: {metadata: {labels: {a: b}}, spec: {containers: [{name: c, image: i}]}}\n", applyYAML},
	} {
		a := c.do(r.method, r.path+"fieldValidation=Strict", r.body, "Content-Type", r.media)
		if a.code < 400 || a.code >= 500 {
			t.Errorf("%s %s, strict: %d %s", r.method, r.media, a.code, a.body)
		}
		if text := string(a.body); r.media != applyYAML && !strings.Contains(text, `unknown field \"spec.unknownField\"`) {
			t.Errorf("%s %s, strict: %s", r.method, r.media, text)
		}
		if r.method == "POST" && !strings.Contains(string(a.body), `strict decoding error: unknown field \"spec.unknownField\", duplicate field \"spec.replicas\"`) {
			t.Errorf("%s", a.body)
		}
		if r.media == applyYAML {
			continue
		}
		for _, directive := range []string{"fieldValidation=Warn", ""} {
			a = c.do(r.method, r.path+directive, r.body, "Content-Type", r.media)
			if warnings := strings.Join(a.header["Warning"], "\n"); a.code > 201 || !strings.Contains(warnings, strings.ReplaceAll(unknown, `"`, `\"`)) ||
				r.media == "application/json" && !strings.Contains(warnings, strings.ReplaceAll(duplicate, `"`, `\"`)) {
				t.Errorf("%s %s, %q: %d %s %s", r.method, r.media, directive, a.code, warnings, a.body)
			}
		}
		a = c.do(r.method, r.path+"fieldValidation=Ignore", r.body, "Content-Type", r.media)
		if a.code > 201 || len(a.header["Warning"]) > 0 {
			t.Errorf("%s %s, ignored: %d %s %s", r.method, r.media, a.code, a.header["Warning"], a.body)
		}
	}
	c.must("POST", deployments+"?fieldValidation=All", deployment("x", ""), 422)
	meta := strings.Replace(deployment("d", ""), `"labels"`, `"unknownMeta":"foo","labels"`, 1)
	if a := c.must("POST", deployments+"?fieldValidation=Strict", meta, 400); !strings.Contains(string(a.body), `strict decoding error: unknown field \"metadata.unknownMeta\"`) {
		t.Errorf("%s", a.body)
	}
	yaml := "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: twice}\nx: 1\ndata:\n  a: b\n  a: c\n"
	if a := c.must("POST", configMaps+"?fieldValidation=Strict", yaml, 400, "Content-Type", "application/yaml"); !strings.Contains(string(a.body), `key \"a\" already set in map`) {
		t.Errorf("%s", a.body)
	}
}

// Everything is checked and answered, and nothing happens.
func TestDryRunOfEveryVerb(t *testing.T) {
	c := newCluster(t)
	c.must("POST", deployments, deployment("d", ""), 201)
	c.must("POST", configMaps, configMap("a", "1"), 201)
	before := c.store.View().Revision()
	for _, r := range []struct {
		method, path, body, media string
		code                      int
	}{
		{"POST", configMaps, configMap("b", "1"), "", 201},
		{"POST", configMaps, configMap("a", "1"), "", 409},
		{"POST", configMaps, `{"metadata":{"generateName":"g-"}}`, "", 201},
		{"POST", configMaps, `{"metadata":{"name":"NO"}}`, "", 422},
		{"PUT", configMaps + "/a", configMap("a", "2"), "", 200},
		{"PUT", deployments + "/d/scale", `{"metadata":{"name":"d"},"spec":{"replicas":7}}`, "", 200},
		{"PUT", deployments + "/d/status", deployment("d", ""), "", 200},
		{"PATCH", configMaps + "/a", `{"data":{"x":"y"}}`, "application/merge-patch+json", 200},
		{"PATCH", configMaps + "/new?fieldManager=m", "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: new}", applyYAML, 201},
		{"DELETE", configMaps + "/a", "", "", 200},
		{"DELETE", configMaps, "", "", 200},
	} {
		join := "?"
		if strings.Contains(r.path, "?") {
			join = "&"
		}
		if r.media == "" {
			r.media = "application/json"
		}
		c.must(r.method, r.path+join+"dryRun=All", r.body, r.code, "Content-Type", r.media)
	}
	c.must("DELETE", configMaps+"/a", `{"dryRun":["All"]}`, 200)
	c.must("POST", configMaps+"?dryRun=Some", configMap("b", "1"), 422)
	if after := c.store.View().Revision(); after != before {
		t.Errorf("the revision went from %d to %d", before, after)
	}
}

func TestPreconditionsAndNames(t *testing.T) {
	c := newCluster(t)
	cm := c.configMap(c.must("POST", configMaps, configMap("a", "1"), 201))
	c.must("PUT", configMaps+"/a", `{"metadata":{"name":"a","uid":"other"}}`, 409)
	c.must("PUT", configMaps+"/a", `{"metadata":{"name":"b"}}`, 400)
	c.must("PUT", configMaps+"/a", `{"metadata":{"name":"a","namespace":"other"}}`, 400)
	c.must("PUT", configMaps+"/a", `{"metadata":{"name":"a","resourceVersion":"1"}}`, 409)
	c.must("POST", configMaps, configMap("zero", "1"), 201)
	c.must("PUT", configMaps+"/zero", `{"metadata":{"name":"zero","resourceVersion":"0"}}`, 200)
	c.must("DELETE", configMaps+"/a", `{"preconditions":{"uid":"other"}}`, 409)
	c.must("DELETE", configMaps+"/a", `{"preconditions":{"resourceVersion":"1"}}`, 409)
	c.must("POST", configMaps, `{"metadata":{"name":"x","resourceVersion":"5"}}`, 400)
	c.patch("merge-patch+json", configMaps+"/a", `{"metadata":{"resourceVersion":"1"}}`, 409)
	c.patch("merge-patch+json", configMaps+"/a", `{"metadata":{"name":"b"}}`, 400)
	c.must("DELETE", configMaps+"/a", fmt.Sprintf(`{"preconditions":{"uid":%q,"resourceVersion":%q}}`, cm.UID, cm.ResourceVersion), 200)
	seen := map[string]bool{}
	for range 20 {
		name := c.configMap(c.must("POST", configMaps, `{"metadata":{"generateName":"`+strings.Repeat("x", 70)+`"}}`, 201)).Name
		if len(name) != 63 || seen[name] {
			t.Errorf("%q is the name of two, or not of 63 letters", name)
		}
		seen[name] = true
	}
	if s := c.must("POST", configMaps, `{"metadata":{}}`, 422).status(t); !strings.Contains(s.Message, "name or generateName is required") {
		t.Errorf("%s", s.Message)
	}
}

func TestScaleOfEveryWorkload(t *testing.T) {
	c := newCluster(t)
	template := `"template":{"metadata":{"labels":{"a":"b"}},"spec":{"containers":[{"name":"c","image":"i"}]}}`
	for path, extra := range map[string]string{
		deployments: `"selector":{"matchLabels":{"a":"b"}},`,
		"/apis/apps/v1/namespaces/default/replicasets":      `"selector":{"matchLabels":{"a":"b"}},`,
		"/apis/apps/v1/namespaces/default/statefulsets":     `"serviceName":"s","selector":{"matchLabels":{"a":"b"}},`,
		"/api/v1/namespaces/default/replicationcontrollers": `"selector":{"a":"b"},`,
	} {
		c.must("POST", path, `{"metadata":{"name":"w"},"spec":{"replicas":1,`+extra+template+`}}`, 201)
		var scale struct {
			Kind, APIVersion string
			Metadata         metav1.ObjectMeta
			Spec             struct{ Replicas int }
			Status           struct{ Selector string }
		}
		c.must("GET", path+"/w/scale", "", 200).decode(t, &scale)
		if scale.Kind != "Scale" || scale.APIVersion != "autoscaling/v1" || scale.Spec.Replicas != 1 || scale.Status.Selector != "a=b" ||
			scale.Metadata.UID == "" || scale.Metadata.ResourceVersion == "" {
			t.Errorf("%s: %+v", path, scale)
		}
		c.must("PUT", path+"/w/scale", `{"metadata":{"name":"w","resourceVersion":"1"},"spec":{"replicas":3}}`, 409)
		c.must("PUT", path+"/w/scale", `{"metadata":{"name":"w"},"spec":{"replicas":-3}}`, 422)
		c.must("PUT", path+"/w/scale", `{"metadata":{"name":"w"},"spec":{"replicas":3}}`, 200)
		c.patch("merge-patch+json", path+"/w/scale", `{"spec":{"replicas":4}}`, 200)
		c.patch("json-patch+json", path+"/w/scale", `[{"op":"replace","path":"/spec/replicas","value":5}]`, 200)
		var w appsv1.Deployment
		c.must("GET", path+"/w", "", 200).decode(t, &w)
		if *w.Spec.Replicas != 5 {
			t.Errorf("%s: %d replicas", path, *w.Spec.Replicas)
		}
	}
}

func TestShapes(t *testing.T) {
	c := newCluster(t)
	c.must("POST", configMaps, configMap("a", "1"), 201)
	as := func(kind, version string) string {
		return "application/json;as=" + kind + ";g=meta.k8s.io;v=" + version
	}
	for _, version := range []string{"v1", "v1beta1"} {
		for path, kinds := range map[string][]string{configMaps: {"Table", "PartialObjectMetadataList"}, configMaps + "/a": {"Table", "PartialObjectMetadata"}} {
			for _, kind := range kinds {
				var got metav1.TypeMeta
				c.must("GET", path, "", 200, "Accept", as(kind, version)).decode(t, &got)
				if got.Kind != kind || got.APIVersion != "meta.k8s.io/"+version {
					t.Errorf("%s as %s: %+v", path, as(kind, version), got)
				}
				if e := c.firstEvent(as(strings.TrimSuffix(kind, "List"), version)); e.APIVersion != "meta.k8s.io/"+version {
					t.Errorf("watch as %s: %+v", as(kind, version), e)
				}
			}
		}
	}
	for accept, path := range map[string]string{
		as("PartialObjectMetadata", "v1"): configMaps, as("PartialObjectMetadataList", "v1"): configMaps + "/a", as("Table", "v2"): configMaps,
		"text/html": configMaps, "application/json;as=Thing;g=meta.k8s.io;v=v1": configMaps,
		"application/vnd.kubernetes.protobuf;as=Table;g=meta.k8s.io;v=v1": configMaps,
	} {
		if s := c.must("GET", path, "", 406, "Accept", accept).status(t); s.Reason != "NotAcceptable" {
			t.Errorf("%s: %+v", accept, s)
		}
	}
}

// firstEvent is the type of the first object that a watch in that form sends.
func (c *cluster) firstEvent(accept string) metav1.TypeMeta {
	c.t.Helper()
	res, err := http.DefaultClient.Do(c.request("GET", configMaps+"?watch=1&resourceVersion=0", "", "Accept", accept))
	if err != nil {
		c.t.Fatal(err)
	}
	defer res.Body.Close()
	var e struct{ Object metav1.TypeMeta }
	if err := json.NewDecoder(res.Body).Decode(&e); err != nil {
		c.t.Fatal(err)
	}
	return e.Object
}

// Responses are indented for human readers.
func TestPretty(t *testing.T) {
	c := newCluster(t)
	c.must("POST", configMaps, configMap("a", "1"), 201)
	for path, headers := range map[string][]string{configMaps + "/a?pretty=true": nil, configMaps: {"User-Agent", "curl/8"}, configMaps + "/none": {"User-Agent", "curl/8"}} {
		if a := c.do("GET", path, "", headers...); !strings.HasPrefix(string(a.body), "{\n  \"kind\": ") && !strings.HasPrefix(string(a.body), "{\n  \"metadata\": ") {
			t.Errorf("%s: %s", path, a.body)
		}
	}
	if a := c.do("GET", configMaps+"/a?pretty=false", "", "User-Agent", "curl/8"); strings.Contains(string(a.body), "\n") {
		t.Errorf("%s", a.body)
	}
}

func TestCompression(t *testing.T) {
	c := newCluster(t)
	c.must("POST", configMaps, configMap("big", strings.Repeat("1", 60)), 201)
	c.patch("merge-patch+json", configMaps+"/big", `{"data":{"k":"`+strings.Repeat("x", 200<<10)+`"}}`, 200)
	r := c.request("GET", configMaps+"/big", "", "Accept-Encoding", "gzip")
	res, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	z, err := gzip.NewReader(res.Body)
	if err != nil || res.Header.Get("Content-Encoding") != "gzip" {
		t.Fatal(err, res.Header)
	}
	if data, err := io.ReadAll(z); err != nil || len(data) < 200<<10 {
		t.Error(len(data), err)
	}
	c.must("POST", configMaps, configMap("b", "1"), 415, "Content-Encoding", "gzip")
}

func TestTimeouts(t *testing.T) {
	c := newCluster(t)
	s := c.must("GET", configMaps+"?timeout=soon", "", 400).status(t)
	if want := `invalid timeout specified in the request URL - time: invalid duration "soon"`; s.Message != want {
		t.Errorf("%q", s.Message)
	}
	c.must("GET", configMaps+"?timeout=0s", "", 200)
	c.must("GET", configMaps+"?timeout=999h", "", 200)
}

// What is small on the wire must not be large in memory.
func TestBombs(t *testing.T) {
	c := newCluster(t)
	aliases := "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: b}\na: &a [x,x,x,x,x,x,x,x,x]\n"
	for i := 'b'; i <= 'j'; i++ {
		aliases += fmt.Sprintf("%c: &%c [*%c,*%c,*%c,*%c,*%c,*%c,*%c,*%c,*%c]\n", i, i, i-1, i-1, i-1, i-1, i-1, i-1, i-1, i-1, i-1)
	}
	deep := `{"metadata":{"name":"b"},"x":` + strings.Repeat("[", 100000) + strings.Repeat("]", 100000) + "}"
	ops := "[" + strings.Repeat(`{"op":"test","path":"/data/k","value":"1"},`, 10000) + `{"op":"remove","path":"/data"}]`
	copies := `[{"op":"add","path":"/data/c","value":"` + strings.Repeat("x", 400<<10) + `"}`
	for i := range 20 {
		copies += fmt.Sprintf(`,{"op":"copy","from":"/data/c","path":"/data/c%d"}`, i)
	}
	c.must("POST", configMaps, configMap("a", "1"), 201)
	for _, r := range []struct {
		name, method, path, media, body string
		code                            int
	}{
		{"aliases", "POST", configMaps, "application/yaml", aliases, 400},
		{"deep YAML", "POST", configMaps, "application/yaml", deep, 400},
		{"deep JSON", "POST", configMaps, "application/json", deep, 400},
		{"deep patch", "PATCH", configMaps + "/a", "application/merge-patch+json", deep, 400},
		{"deep strategic patch", "PATCH", configMaps + "/a", "application/strategic-merge-patch+json", deep, 400},
		{"aliases applied", "PATCH", configMaps + "/a?fieldManager=m", applyYAML, aliases, 400},
		{"operations", "PATCH", configMaps + "/a", "application/json-patch+json", ops, 413},
		{"copies", "PATCH", configMaps + "/a", "application/json-patch+json", copies + "]", 422},
		{"body", "POST", configMaps, "application/json", `{"metadata":{"name":"` + strings.Repeat("x", 3<<20) + `"}}`, 413},
	} {
		t.Run(r.name, func(t *testing.T) {
			if a := c.do(r.method, r.path, r.body, "Content-Type", r.media); a.code != r.code {
				t.Errorf("%d, not %d: %.300s", a.code, r.code, a.body)
			}
		})
	}
}
