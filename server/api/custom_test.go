package api_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/api/customresources"
	"github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/definitions"
	"github.com/holt-project/holt/server/controllers/garbage"
	"github.com/holt-project/holt/server/transport/serviceclient"
)

const (
	crds       = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
	widgetCRD  = crds + "/widgets.example.com"
	widgets    = "/apis/example.com/v1/namespaces/default/widgets"
	widgetsV2  = "/apis/example.com/v2/namespaces/default/widgets"
	specFields = "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties"
)

// widgetSpec is a schema in YAML's flow style.
const widgetSpec = `{type: object, x-kubernetes-validations: [{rule: "self.size <= 10", messageExpression: "'%d is too large'.format([self.size])"}],
properties: {
	size: {type: integer, default: 1},
	color: {type: string, enum: [red, blue]},
	serial: {type: string, maxLength: 9, x-kubernetes-validations: [{rule: self == oldSelf, message: is immutable}]},
	note: {type: string, nullable: true},
	port: {x-kubernetes-int-or-string: true},
	free: {x-kubernetes-preserve-unknown-fields: true},
	template: {type: object, x-kubernetes-embedded-resource: true, x-kubernetes-preserve-unknown-fields: true},
	parts: {type: array, x-kubernetes-list-type: map, x-kubernetes-list-map-keys: [id],
		items: {type: object, required: [id], properties: {id: {type: string}}}}}}`

// widgetDefinition defines two versions with that schema of spec. v1 is stored.
func widgetDefinition(t testing.TB, spec string) string {
	t.Helper()
	version := `served: true, subresources: {status: {}, scale: {specReplicasPath: .spec.size, statusReplicasPath: .status.size}},
		additionalPrinterColumns: [{name: Size, type: integer, jsonPath: .spec.size}, {name: Color, type: string, jsonPath: .spec.color}],
		schema: {openAPIV3Schema: {type: object, properties: {status: {type: object, properties: {size: {type: integer}}}, spec: ` + spec + `}}}`
	if spec == widgetSpec {
		version += ", selectableFields: [{jsonPath: .spec.color}]"
	}
	data, err := yaml.YAMLToJSON([]byte(`{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: widgets.example.com},
		spec: {group: example.com, scope: Namespaced, names: {plural: widgets, kind: Widget, listKind: Widgets},
		versions: [{name: v1, storage: true, deprecated: true, ` + version + `}, {name: v2, ` + version + `}]}}`))
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func widget(name, spec string) string {
	return `{"apiVersion":"example.com/v1","kind":"Widget","metadata":{"name":"` + name + `"},"spec":` + spec + `}`
}

// customCluster is an API with custom resources. Its controllers run when the test calls settle.
type customCluster struct {
	*cluster
	loops []*controllertest.Loop
	now   *time.Time // the controllers' clock
}

func newCustomCluster(t testing.TB) customCluster {
	state := controllertest.New(t)
	clients := serviceclient.New(nil, nil)
	t.Cleanup(clients.Close)
	state.Now = time.Now().Add(time.Hour) // delays are over
	state.Kinds.Extend(customresources.NewCatalog(state.Store, clients).Kinds)
	c := newClusterOf(t, state.Store, func(cfg *api.Config) { cfg.Kinds = state.Kinds })
	c.url = serve(t, newHTTP(c.handler()))
	return customCluster{c, state.Loops(definitions.NewNaming(state.Kinds), definitions.NewFinalizer(), garbage.New(state.Kinds)),
		&state.Now}
}

func newWidgetCluster(t testing.TB, spec string) customCluster {
	c := newCustomCluster(t)
	c.must("POST", crds, widgetDefinition(t, spec), 201)
	c.settle()
	return c
}

// settle runs one controller after the other to its end.
func (c customCluster) settle() {
	for _, l := range c.loops {
		for steps := 0; len(l.Step()) > 0; steps++ {
			if steps == 20 {
				c.t.Errorf("%s does not settle", l.Name)
				return
			}
		}
	}
}

// has checks that the body or the warnings contain each text. A leading ! negates.
func (a answer) has(t testing.TB, texts ...string) {
	t.Helper()
	all := string(a.body) + strings.Join(a.header["Warning"], "\n")
	for _, text := range texts {
		if part, absent := strings.CutPrefix(text, "!"); strings.Contains(all, part) == absent {
			t.Errorf("want %s in %.2000s", text, all)
		}
	}
}

func TestCustomObjectsFollowTheirSchema(t *testing.T) {
	c := newWidgetCluster(t, widgetSpec)
	body := widget("a", `{"color":null,"note":null,"port":"http","serial":"x","typo":1,"free":{"big":9007199254740993}}`)
	c.must("POST", widgets+"?fieldValidation=Strict", body, 400).has(t, `unknown field \"spec.typo\"`)
	c.must("POST", widgets, body, 201).has(t, `"spec":{"free":{"big":9007199254740993},"note":null,"port":"http","serial":"x","size":1}`,
		"spec.typo", "example.com/v1 Widget is deprecated; use example.com/v2 Widget", `"f:size"`)
	for spec, want := range map[string]string{
		`{"size":11}`:                       "11 is too large",
		`{"size":"x"}`:                      "spec.size in body must be of type integer",
		`{"color":"green"}`:                 "some validation rules were not checked",
		`{"port":true}`:                     "integer,string",
		`{"parts":[{"id":"a"},{"id":"a"}]}`: "spec.parts[1]: Duplicate value",
		`{"template":{}}`:                   "spec.template.kind: Required value",
	} {
		c.must("POST", widgets, widget("b", spec), 422).has(t, want)
	}
	c.patch("merge-patch+json", widgets+"/a", `{"spec":{"serial":"y"}}`, 422).has(t, "is immutable")
	c.patch("strategic-merge-patch+json", widgets+"/a", `{}`, 415)
	c.must("PUT", widgets+"/a", body, 422).has(t, "must be specified for an update")
	c.must("GET", widgets, "", 406, "Accept", "application/vnd.kubernetes.protobuf")
	c.must("GET", widgetsV2, "", 200, "Accept", "application/vnd.kubernetes.protobuf,*/*").has(t, `"kind":"Widgets"`, `"Widget","apiVersion":"example.com/v2"`)
	c.must("GET", widgets, "", 200, "Accept", asTable).has(t, `"cells":["a",1,null]`)
}

func TestCustomStatusAndScale(t *testing.T) {
	c := newWidgetCluster(t, widgetSpec)
	c.must("POST", widgets, widget("a", `{},"status":{"size":9}`), 201).has(t, "!status")
	c.patch("merge-patch+json", widgets+"/a/status", `{"spec":{"size":5},"status":{"size":2}}`, 200).has(t, `"generation":1`, `"spec":{"size":1},"status":{"size":2}`)
	c.patch("merge-patch+json", widgets+"/a/status", `{"status":{"size":"x"}}`, 422)
	c.patch("merge-patch+json", widgets+"/a", `{"metadata":{"labels":{"a":"b"}},"status":null}`, 200).has(t, `"generation":1`, `"status":{"size":2}`)
	c.must("PUT", widgetsV2+"/a/scale", `{"spec":{"replicas":3}}`, 200).has(t, `"spec":{"replicas":3},"status":{"replicas":2}`)
	c.patch("merge-patch+json", widgets+"/a/scale", `{"spec":{"replicas":11}}`, 422)
	c.must("GET", widgets+"/a", "", 200).has(t, `"generation":2`, `"subresource":"scale"`)
}

func TestCustomApplyMergesAcrossVersions(t *testing.T) {
	c := newWidgetCluster(t, widgetSpec)
	const apply = "apply-patch+yaml"
	first := widget("a", `{"color":"red","parts":[{"id":"a"}]}`)
	inV2 := strings.NewReplacer("/v1", "/v2").Replace
	c.patch(apply, widgets+"/a?fieldManager=one", first, 201)
	c.patch(apply, widgetsV2+"/a?fieldManager=two", inV2(widget("a", `{"color":"blue"}`)), 409)
	c.patch(apply, widgetsV2+"/a?fieldManager=two", inV2(widget("a", `{"parts":[{"id":"b"}]}`)), 200).has(t, `[{"id":"a"},{"id":"b"}]`)
	c.patch(apply, widgets+"/a?fieldManager=one", widget("a", `{"typo":1}`), 500).has(t, ".spec.typo: field not declared in schema")
	c.patch(apply, widgetCRD+"?fieldManager=one&force=true", widgetDefinition(t, widgetSpec), 200)
	before := c.store.View().Revision()
	c.patch(apply, widgets+"/a?fieldManager=one", first, 200)
	c.patch(apply, widgetCRD+"?fieldManager=one", widgetDefinition(t, widgetSpec), 200)
	if c.store.View().Revision() != before {
		t.Error("a repeated apply was written")
	}
}

func TestChangedDefinitionAppliesToStoredObjects(t *testing.T) {
	c := newWidgetCluster(t, widgetSpec)
	c.must("POST", widgets, widget("a", `{"size":9,"port":80}`), 201)
	watch := c.watchPath(widgets + "?watch=1")
	watch.raw()
	c.patch("json-patch+json", widgetCRD, `[{"op":"add","path":"`+specFields+`/color/default","value":"red"},
		{"op":"add","path":"`+specFields+`/size/maximum","value":5}, {"op":"remove","path":"`+specFields+`/port"}]`, 200)
	c.must("GET", widgets+"?fieldSelector=spec.color=red", "", 200).has(t, `"spec":{"color":"red","size":9}`)
	c.must("GET", widgets+"?fieldSelector=spec.color=blue", "", 200).has(t, `"items":[]`)
	c.must("GET", widgets+"?fieldSelector=spec.size=9", "", 400)
	c.patch("merge-patch+json", widgets+"/a", `{"spec":{"note":"the invalid size may stay"}}`, 200)
	c.patch("merge-patch+json", widgets+"/a", `{"spec":{"size":8}}`, 422)
	watch.ends()

	c.patch("json-patch+json", widgetCRD, `[{"op":"add","path":"/spec/versions/0/storage","value":false},
		{"op":"add","path":"/spec/versions/1/storage","value":true}]`, 200).has(t, `"storedVersions":["v1","v2"]`)
	c.patch("json-patch+json", widgetCRD, `[{"op":"remove","path":"/spec/versions/0"}]`, 422).has(t, "was previously a storage version")
	c.patch("merge-patch+json", widgetCRD, `{"spec":{"scope":"Cluster"}}`, 422).has(t, "immutable")
}

func TestClientsNeverSeeACompressedDefinition(t *testing.T) {
	c := newCustomCluster(t)
	c.must("POST", crds, widgetDefinition(t, widgetSpec), 201)
	c.patch("merge-patch+json", widgetCRD, `{"metadata":{"annotations":{"`+corev1.LastAppliedConfigAnnotation+`":"`+strings.Repeat("as applied", 30_000)+`"}}}`, 200)
	c.settle()
	for _, path := range []string{crds, widgetCRD, widgetCRD + "/status"} {
		for _, accept := range []string{"application/json", "application/vnd.kubernetes.protobuf"} {
			c.must("GET", path, "", 200, "Accept", accept).has(t, "self == oldSelf", "as applied", "!holt:zstd")
		}
	}
	c.must("GET", crds, "", 200, "Accept", asTable).has(t, "as applied", "v1(storage),v2")
	_, event := c.watchPath(crds + "?watch=1").raw()
	answer{body: event}.has(t, "self == oldSelf")
}

func TestLaggingServerCatchesUpBeforeItRefusesAResource(t *testing.T) {
	c := newCustomCluster(t)
	c.must("POST", crds, widgetDefinition(t, widgetSpec), 201)
	c.must("GET", widgets, "", 404)
	c.log.set(func(l *log) {
		l.linearize = func(context.Context) error {
			c.settle()
			return nil
		}
	})
	c.must("GET", widgets, "", 200)
}

func TestNamesGoToOneDefinition(t *testing.T) {
	c := newCustomCluster(t)
	first := widgetDefinition(t, "{type: object}")
	c.must("POST", crds, first, 201)
	c.must("POST", crds, strings.ReplaceAll(first, "widgets", "gadgets"), 201)
	c.must("POST", crds, strings.NewReplacer("widgets", "leases", "example.com", "coordination.k8s.io",
		`"metadata":{`, `"metadata":{"annotations":{"api-approved.kubernetes.io":"unapproved"},`).Replace(first), 201)
	c.settle()
	c.must("GET", crds+"/leases.coordination.k8s.io", "", 200).has(t, "PluralConflict", "UnapprovedAnnotation")
	c.must("GET", crds+"/gadgets.example.com", "", 200).has(t, "ListKindConflict", "NotAccepted")
	c.must("GET", "/apis/example.com/v1/gadgets", "", 404)
	c.must("DELETE", widgetCRD, "", 200)
	c.settle()
	c.settle()
	c.must("GET", "/apis/example.com/v1/gadgets", "", 200)
}

// kubectl delete -f deletes a file's definition first, and reports the objects that it does not find afterwards.
func TestObjectsOutlastTheirDefinitionForAMoment(t *testing.T) {
	c := newWidgetCluster(t, widgetSpec)
	c.must("POST", widgets, `{"metadata":{"name":"a"}}`, 201)
	c.must("POST", widgets, `{"metadata":{"name":"b"}}`, 201)
	var deleted metav1.PartialObjectMetadata
	c.must("DELETE", widgetCRD, "", 200).decode(t, &deleted)
	*c.now = deleted.DeletionTimestamp.Add(time.Second)
	c.settle()
	c.must("DELETE", widgets+"/a", "", 200)
	c.settle()
	*c.now = c.now.Add(time.Second)
	c.settle()
	c.must("GET", widgetCRD, "", 404)
}

func TestDeletedDefinitionLeavesNothing(t *testing.T) {
	for _, released := range []string{widgets + "/a", widgetCRD} {
		c := newWidgetCluster(t, widgetSpec)
		var owner metav1.PartialObjectMetadata
		c.must("POST", widgets, `{"metadata":{"name":"a","finalizers":["example.com/hold"]}}`, 201).decode(t, &owner)
		c.must("POST", configMaps, `{"metadata":{"name":"d","ownerReferences":[{"apiVersion":"example.com/v2","kind":"Widget","name":"a","uid":"`+string(owner.UID)+`"}]}}`, 201)
		watch := c.watchPath(widgets + "?watch=1&resourceVersion=" + owner.ResourceVersion)
		c.must("DELETE", widgetCRD, "", 200)
		c.settle()
		c.must("GET", widgetCRD, "", 200).has(t, "InstanceDeletionInProgress")
		c.must("GET", configMaps+"/d", "", 200)
		c.must("POST", widgets, widget("b", "{}"), 403)
		c.patch("merge-patch+json", released, `{"metadata":{"finalizers":null}}`, 200)
		c.settle()
		c.must("GET", widgets, "", 404)
		for o := range c.store.View().All() {
			if o.Resource != "namespaces" {
				t.Errorf("after releasing %s: %s is left", released, o.Key)
			}
		}
		if events, err := io.ReadAll(watch.body); err != nil || released != widgetCRD && !bytes.Contains(events, []byte("DELETED")) {
			t.Errorf("the watch ended with %v after %s", err, events)
		}
	}
}

func BenchmarkCustomCreate(b *testing.B) {
	c := newWidgetCluster(b, widgetSpec)
	for i := 0; b.Loop(); i++ {
		c.must("POST", widgets, widget(fmt.Sprint("w", i), `{"color":"red","serial":"x","parts":[{"id":"a"},{"id":"b"}]}`), 201)
	}
}
