package api_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/kinds"
)

const tables = "application/json;as=Table;v=v1;g=meta.k8s.io"

// manifest is one of package kinds' objects, and where its collection is.
type manifest struct {
	kind       *kinds.Kind
	object     unstructured.Unstructured
	collection string
}

// eachManifest runs a test for every manifest of package kinds in a cluster of its own.
func eachManifest(t *testing.T, test func(t *testing.T, c *cluster, m manifest)) {
	t.Helper()
	paths, err := filepath.Glob("../kinds/testdata/defaults/*.yaml")
	if err != nil || len(paths) == 0 {
		t.Fatal("no manifests", err)
	}
	for _, path := range paths {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".yaml"), func(t *testing.T) {
			k := kinds.Builtin().ByStore(strings.TrimSuffix(filepath.Base(path), ".yaml"))
			if k == nil {
				t.Fatal("no kind of this registry")
			}
			data, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			m := manifest{kind: k, collection: "/api/" + k.GVK.Version}
			if err := yaml.Unmarshal(data, &m.object.Object); err != nil {
				t.Fatal(err)
			}
			m.object.SetGroupVersionKind(k.GVK)
			m.object.SetUID("")
			if k.GVK.Group != "" {
				m.collection = "/apis/" + k.GVK.GroupVersion().String()
			}
			if k.Namespaced {
				m.collection += "/namespaces/default"
			}
			m.collection += "/" + k.Resource
			c := newCluster(t, func(cfg *api.Config) { cfg.Admission.Mutating = nil }) // a manifest may name what admission looks for
			test(t, c, m)
		})
	}
}

// named is the manifest under another name and with a label.
func (m manifest) named(t testing.TB, name string) string {
	t.Helper()
	u := m.object.DeepCopy()
	u.SetName(name)
	_, group, _ := strings.Cut(name, ".")
	if m.kind.Resource == "apiservices" { // its name must be VERSION.GROUP
		u.Object["spec"].(map[string]any)["group"] = group
	}
	u.SetLabels(map[string]string{"life": "cycle"})
	return jsonOf(t, *u)
}

func meta(t *testing.T, a answer) *metav1.PartialObjectMetadata {
	t.Helper()
	var m metav1.PartialObjectMetadata
	a.decode(t, &m)
	return &m
}

// What Kubernetes' own suite does with the API of every kind: all verbs on the object, its table and its collection.
func TestLifecycleOfEveryKind(t *testing.T) {
	eachManifest(t, func(t *testing.T, c *cluster, m manifest) {
		if m.kind.Resource == "namespaces" {
			testkit.NotApplicable(t, "a namespace goes only when its controller lets it")
		}
		name := m.object.GetName()
		others := []string{m.another("b"), m.another("c")}
		created := meta(t, c.must("POST", m.collection, m.named(t, name), 201))
		url := m.collection + "/" + name
		if got := meta(t, c.must("GET", url, "", 200)); got.UID != created.UID || got.UID == "" {
			t.Errorf("read %s, created %s", got.UID, created.UID)
		}
		c.must("POST", m.collection, m.named(t, name), 409)
		watch := c.watchPath(m.collection + "?watch=true&labelSelector=life%3Dcycle&resourceVersion=" + created.ResourceVersion)
		patched := meta(t, c.patch("merge-patch+json", url, `{"metadata":{"annotations":{"patched":"true"}}}`, 200))
		if patched.Annotations["patched"] != "true" || patched.ResourceVersion == created.ResourceVersion {
			t.Errorf("patched: %+v", patched.ObjectMeta)
		}
		updated := meta(t, c.must("PUT", url, c.annotated(t, url, "updated"), 200))
		generation := created.Generation
		if m.kind.Resource == "deployments" { // both annotations count: its replica sets get them
			generation += 2
		}
		if updated.Annotations["updated"] != "true" || updated.Generation != generation {
			t.Errorf("updated: %+v, generation was %d", updated.ObjectMeta, created.Generation)
		}
		c.wantCondition(m, url, name)
		for range 2 {
			if kind, raw := watch.raw(); kind != "MODIFIED" {
				t.Errorf("watched %s %s", kind, raw)
			}
		}
		c.wantTable(t, m, url)
		for _, other := range others {
			c.must("POST", m.collection, m.named(t, other), 201)
		}
		c.wantItems(t, m, 3)
		c.must("DELETE", url+"?propagationPolicy=Background", "", 200)
		c.must("GET", url, "", 404)
		c.wantItems(t, m, 2)
		c.must("DELETE", m.collection+"?labelSelector=life%3Dcycle&propagationPolicy=Background", "", 200)
		c.wantItems(t, m, 0)
	})
}

// another is a name that objects of the kind may have beside the manifest's.
func (m manifest) another(suffix string) string { return m.object.GetName() + "-" + suffix }

// annotated is an object as stored, with one annotation more.
func (c *cluster) annotated(t *testing.T, url, key string) string {
	t.Helper()
	var u unstructured.Unstructured
	c.must("GET", url, "", 200).decode(t, &u.Object)
	notes := u.GetAnnotations()
	if notes == nil {
		notes = map[string]string{}
	}
	notes[key] = "true"
	u.SetAnnotations(notes)
	return jsonOf(t, u)
}

// wantCondition replaces an object without saying which state of it; some kinds refuse that.
func (c *cluster) wantCondition(m manifest, url, name string) {
	c.t.Helper()
	if !m.kind.RequiresResourceVersion {
		return
	}
	s := c.must("PUT", url, m.named(c.t, name), 422).status(c.t)
	if !strings.Contains(s.Message, "metadata.resourceVersion: Invalid value: 0: must be specified for an update") {
		c.t.Errorf("%s", s.Message)
	}
}

func (c *cluster) wantTable(t *testing.T, m manifest, url string) {
	t.Helper()
	var table metav1.Table
	c.must("GET", url, "", 200, "Accept", tables).decode(t, &table)
	if len(table.Rows) != 1 || len(table.ColumnDefinitions) != len(m.kind.TableColumns()) || len(table.Rows[0].Cells) != len(table.ColumnDefinitions) {
		t.Errorf("table: %+v", table)
	}
}

func (c *cluster) wantItems(t *testing.T, m manifest, want int) {
	t.Helper()
	var list struct{ Items []json.RawMessage }
	c.must("GET", m.collection+"?labelSelector=life%3Dcycle", "", 200).decode(t, &list)
	if len(list.Items) != want {
		t.Errorf("%d items, want %d", len(list.Items), want)
	}
}

// A status is written through its subresource alone, with the labels and annotations of most kinds, and nothing else of
// the object with it.
func TestStatusOfEveryKind(t *testing.T) {
	eachManifest(t, func(t *testing.T, c *cluster, m manifest) {
		status, has := m.kind.Subresources["status"]
		if !has {
			testkit.NotApplicable(t, "no status")
		}
		url := m.collection + "/" + m.object.GetName()
		created := meta(t, c.must("POST", m.collection, m.named(t, m.object.GetName()), 201))
		spec := c.specOf(t, url)
		if got := meta(t, c.must("GET", url+"/status", "", 200)); got.UID != created.UID || got.Kind != m.kind.GVK.Kind {
			t.Errorf("read %+v", got)
		}
		got := meta(t, c.patch("merge-patch+json", url+"/status?fieldManager=reporter", `{"metadata":{"annotations":{"patched":"true"},"generateName":"x"}}`, 200))
		want := ""
		if status.Meta != nil {
			want = "true"
		}
		if got.Annotations["patched"] != want || got.Generation != created.Generation || got.GenerateName != created.GenerateName {
			t.Errorf("patched: %+v", got.ObjectMeta)
		}
		if owned := strings.Contains(managers(got), "f:patched"); owned != (status.Meta != nil) {
			t.Errorf("managers:\n%s", managers(got))
		}
		again := meta(t, c.must("PUT", url+"/status", c.annotated(t, url, "updated"), 200))
		if again.Annotations["updated"] != want {
			t.Errorf("updated: %+v", again.ObjectMeta)
		}
		if now := c.specOf(t, url); now != spec {
			t.Errorf("the specification is %s, was %s", now, spec)
		}
	})
}

func (c *cluster) specOf(t *testing.T, url string) string {
	t.Helper()
	var obj struct{ Spec json.RawMessage }
	c.must("GET", url, "", 200).decode(t, &obj)
	return string(obj.Spec)
}

// TestAPutCreates: Kubernetes lets an update create objects of some kinds, for who may create them.
func TestAPutCreates(t *testing.T) {
	c := newCluster(t)
	const leases = "/apis/coordination.k8s.io/v1/namespaces/default/leases"
	c.must("PUT", leases+"/a", `{"metadata":{"name":"b"}}`, 400)
	c.must("PUT", leases+"/a", `{"metadata":{"name":"a","resourceVersion":"1"}}`, 404)
	c.authz.forbid = func(a auth.Attributes) bool { return a.Verb == "create" }
	c.must("PUT", leases+"/a", `{"metadata":{"name":"a"}}`, 403)
	c.authz.forbid = nil
	c.must("PUT", leases+"/a", `{"metadata":{"name":"a"}}`, 201)
	c.must("PUT", leases+"/a", `{"metadata":{"name":"a"}}`, 422) // now it says nothing about which one it replaces
	c.must("PUT", configMaps+"/a", configMap("a", "1"), 404)
}
