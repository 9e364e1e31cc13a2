package discovery_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	apidiscoveryv2 "k8s.io/api/apidiscovery/v2"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/api/catalog"
	"github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/objects/writepath"
)

const definition = `
metadata: {name: widgets.%[1]s}
spec:
  group: %[1]s
  versions:
  - {name: v2beta1, served: true}
  - {name: v1, served: true, storage: true, subresources: {status: {}, scale: {}}}
  - {name: v3}
status:
  acceptedNames: {plural: widgets, kind: Widget}
  conditions: [{type: Established, status: %[2]q}]
`

func TestCatalogIsListedByPriority(t *testing.T) {
	c := controllertest.New(t)
	for group, established := range map[string]string{"a.example.com": "True", "pending.example.com": "False"} {
		d := &apiextensionsv1.CustomResourceDefinition{}
		if err := yaml.Unmarshal(fmt.Appendf(nil, definition, group, established), d); err != nil {
			t.Fatal(err)
		}
		op, err := writepath.CreateOp(c.Kinds.Of(d), d)
		if err == nil {
			_, err = c.Propose(t.Context(), []fsm.Op{op})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	d := docs(t, catalog.Of(c.Store.View(),
		&catalog.API{GroupVersion: schema.GroupVersion{Group: "z.example.com", Version: "v1"}, GroupPriority: 2000,
			Remote: &catalog.Remote{Resources: []metav1.APIResource{{Name: "pods/requests", Kind: "MetricValueList"}}}},
		&catalog.API{GroupVersion: schema.GroupVersion{Group: "metrics.k8s.io", Version: "v1beta1"},
			Remote: &catalog.Remote{Available: true, Resources: []metav1.APIResource{{Name: "racks", Kind: "Rack"}}}})...)

	var list apidiscoveryv2.APIGroupDiscoveryList
	get(t, d, "/apis", clientAccepts, &list)
	var got []string
	for _, g := range list.Items {
		if !strings.HasSuffix(g.Name, "example.com") && g.Name != "metrics.k8s.io" {
			continue
		}
		for _, v := range g.Versions {
			for _, r := range v.Resources {
				got = append(got, fmt.Sprintf("%s/%s %s %s:%s %d", g.Name, v.Version, v.Freshness, r.Resource, r.ResponseKind.Kind, len(r.Subresources)))
			}
		}
	}
	want := []string{"metrics.k8s.io/v1beta1 Current racks:Rack 0", "z.example.com/v1 Stale pods: 1",
		"a.example.com/v1 Current widgets:Widget 2", "a.example.com/v2beta1 Current widgets:Widget 0"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	for path, code := range map[string]int{"/apis/a.example.com": 200, "/apis/a.example.com/v1": 200, "/apis/a.example.com/v3": 404} {
		if w := get(t, d, path, "", nil); w.Code != code {
			t.Errorf("%s: %d, want %d", path, w.Code, code)
		}
	}
}
