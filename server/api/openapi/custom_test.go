package openapi_test

import (
	"slices"
	"strings"
	"testing"

	openapiv2 "github.com/google/gnostic-models/openapiv2"
	"google.golang.org/protobuf/proto"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	models "k8s.io/kube-openapi/pkg/util/proto"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/api/catalog"
	"github.com/holt-project/holt/server/api/document"
	"github.com/holt-project/holt/server/api/openapi"
)

const widgetDefinition = `
spec:
  scope: Namespaced
  versions:
  - name: v1
    subresources: {status: {}, scale: {}}
    schema:
      openAPIV3Schema:
        type: object
        properties:
          note: {type: string, nullable: true, default: none}
          port: {x-kubernetes-int-or-string: true}
          template: {type: object, x-kubernetes-embedded-resource: true, x-kubernetes-preserve-unknown-fields: true}
status:
  acceptedNames: {plural: widgets, kind: Widget, listKind: WidgetList}
`

const remoteV2 = `{"swagger": "2.0", "info": {"title": "other", "version": "1"},
	"paths": {"/apis/remote.example.com/v1/things": {}, "/version": {}},
	"definitions": {"io.k8s.api.core.v1.Pod": {"type": "string"},
		"Thing": {"type": "object", "properties": {"pod": {"$ref": "#/definitions/io.k8s.api.core.v1.Pod"}}}}}`

func widgets(t *testing.T, group string) *catalog.API {
	t.Helper()
	d := &apiextensionsv1.CustomResourceDefinition{}
	if err := yaml.UnmarshalStrict([]byte(widgetDefinition), d); err != nil {
		t.Fatal(err)
	}
	return &catalog.API{GroupVersion: schema.GroupVersion{Group: group, Version: "v1"}, Definitions: []*apiextensionsv1.CustomResourceDefinition{d}}
}

func TestCustomResourceInVersion3(t *testing.T) {
	api := widgets(t, "example.com")
	d := docs(t, api)
	doc := version3(t, d, api.GroupVersion)
	p := doc.Components.Schemas["com.example.v1.Widget"].Properties
	if !p["note"].Nullable || p["note"].Default != "none" || len(p["port"].AnyOf) != 2 || len(p["metadata"].AllOf) != 1 ||
		!slices.Contains(p["template"].Required, "kind") {
		t.Errorf("properties: %+v", p)
	}
	for _, sub := range []string{"", "/status", "/scale"} {
		patches := doc.Paths.Paths["/apis/example.com/v1/namespaces/{namespace}/widgets/{name}"+sub].Patch.RequestBody.Content
		if patches["application/strategic-merge-patch+json"] != nil || patches["application/merge-patch+json"] == nil {
			t.Errorf("patches of %q: %v", sub, patches)
		}
	}

	before := index(t, d)["apis/example.com/v1"]
	api.Definitions[0].ResourceVersion = "2"
	api.Definitions[0].Spec.Versions[0].Schema.OpenAPIV3Schema.Description = "second edition"
	moved := get(t, d, before).Header().Get("Location")
	if moved == "" || !strings.Contains(get(t, d, moved).Body.String(), "second edition") {
		t.Errorf("after a change, %s leads to %q without the change", before, moved)
	}
}

func TestMergedVersion2(t *testing.T) {
	testkit.WithoutRace(t)
	gv := schema.GroupVersion{Group: "remote.example.com", Version: "v1"}
	if _, err := openapi.ExtractV2(gv, []byte(strings.Replace(remoteV2, "#/definitions/io", "#/definitions/no", 1))); err == nil {
		t.Error("a document with a dangling reference is accepted")
	}
	body, err := openapi.ExtractV2(gv, []byte(remoteV2))
	if err != nil {
		t.Fatal(err)
	}
	unparsable := widgets(t, "odd.example.com")
	unparsable.Definitions[0].Spec.Versions[0].Schema.OpenAPIV3Schema.Description = "\x7f"
	d := docs(t, unparsable, widgets(t, "example.com"),
		&catalog.API{GroupVersion: gv, Remote: &catalog.Remote{OpenAPIV2: document.New("application/json", body)}})

	var plain struct{ Paths, Definitions map[string]*struct{} }
	decode(t, get(t, d, "/openapi/v2"), &plain)
	if plain.Paths["/version"] != nil || plain.Paths["/apis/remote.example.com/v1/things"] == nil {
		t.Error("the remote paths are not exactly the paths of its group version")
	}
	var parsed openapiv2.Document
	encoded := get(t, d, "/openapi/v2", "Accept", "application/com.github.proto-openapi.spec.v2@v1.0+protobuf")
	if err := proto.Unmarshal(encoded.Body.Bytes(), &parsed); err != nil {
		t.Fatal(err)
	}
	all, err := models.NewOpenAPIData(&parsed) // as kubectl reads it
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"io.k8s.api.core.v1.Pod", "com.example.v1.Widget", "com.example.v1.WidgetList", "Thing"} {
		if _, ok := all.LookupModel(name).(*models.Kind); !ok || plain.Definitions[name] == nil {
			t.Errorf("%s is missing or has no fields", name)
		}
	}
}
