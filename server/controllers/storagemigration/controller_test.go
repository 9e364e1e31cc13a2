package storagemigration

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"

	storagemigrationv1 "k8s.io/api/storagemigration/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/fsm"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/writepath"
)

func newMigration(name, group, resource string) *migration {
	return &migration{ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: storagemigrationv1.StorageVersionMigrationSpec{Resource: metav1.GroupResource{Group: group, Resource: resource}}}
}

func wantState(t *testing.T, c *ct.Cluster, name, want string) {
	t.Helper()
	if got := c.Kinds.ByStore(migrations).Row(ct.Get[*migration](c, name), c.Now)[1]; got != want {
		t.Errorf("%s is %s, want %s", name, got, want)
	}
}

func TestBuiltinAndUnknownResources(t *testing.T) {
	c := ct.New(t)
	c.Now = time.Now()
	c.Create(newMigration("builtin", "apps", "deployments"), newMigration("unknown", "", "things"))
	loop := c.Loop(New(c.Kinds))
	c.Settle(nil, loop)
	wantState(t, c, "builtin", succeeded)
	wantState(t, c, "unknown", "Unknown")
	c.Now = loop.Next()
	c.Settle(nil, loop)
	wantState(t, c, "unknown", failed)
}

func TestCustomObjectsAreRewrittenBeforeStoredVersionsShrink(t *testing.T) {
	type definition = apiextensionsv1.CustomResourceDefinition
	c := ct.New(t)
	d := &definition{}
	if err := yaml.Unmarshal([]byte(`{metadata: {name: things.example.com}, spec: {group: example.com, scope: Cluster,
			names: {kind: Thing, plural: things}, versions: [{name: v1, schema: {openAPIV3Schema: {type: object}}},
			{name: v2, storage: true, schema: {openAPIV3Schema: {type: object}}}]}}`), d); err != nil {
		t.Fatal(err)
	}
	c.Create(d, newMigration("m", "example.com", "things"))
	ct.EditStatus(c, d.Name, func(d *definition) { d.Status.StoredVersions = []string{"v1", "v2"} })
	webhook := errors.New("the webhook is down")
	k := &kinds.Kind{GVK: schema.GroupVersionKind{Group: "example.com", Version: "v2", Kind: "Thing"}, Resource: "things"}
	k.Custom = &kinds.Custom{Storage: k, Convert: func(_ context.Context, objects []*kinds.CustomObject) error {
		for i, o := range objects {
			objects[i] = o.DeepCopyObject().(*kinds.CustomObject)
			objects[i].APIVersion = "example.com/v2"
		}
		return webhook
	}}
	custom := kinds.NewCustomRegistry([]*kinds.Kind{k})
	c.Kinds.Extend(func() *kinds.Registry { return custom })
	for i := range batch + 1 {
		op, err := writepath.CreateOp(k, &kinds.CustomObject{TypeMeta: metav1.TypeMeta{APIVersion: "example.com/v1", Kind: "Thing"},
			ObjectMeta: metav1.ObjectMeta{Name: strconv.Itoa(i), Generation: 1}})
		if _, refused := c.Propose(t.Context(), []fsm.Op{op}); err != nil || refused != nil {
			t.Fatal(err, refused)
		}
	}
	step := func(state string, migrated int, versions ...string) {
		t.Helper()
		Writer{c.Kinds, c.Writer}.Write(t.Context(), "test", plan(c.Kinds, c.Store.View(), k.DefinitionKey(), time.Now()).Changes)
		wantState(t, c, "m", state)
		n := 0
		for o := range c.Store.View().List(k.StoredAs(), "") {
			if wakes := len(migratingDefinition(c.Store.View(), o)) > 0; wakes != (len(versions) > 1) {
				t.Fatalf("a written object wakes the controller: %t", wakes)
			}
			if o.Value.(*kinds.CustomObject).APIVersion == "example.com/v2" && o.Value.GetGeneration() == 1 {
				n++
			}
		}
		if got := ct.Get[*definition](c, d.Name).Status.StoredVersions; n != migrated || !slices.Equal(got, versions) {
			t.Fatalf("%d objects are migrated, and the stored versions are %v", n, got)
		}
	}
	step(running, 0, "v1", "v2")
	webhook = nil
	step(running, batch, "v1", "v2")
	step(running, batch+1, "v1", "v2")
	step(running, batch+1, "v2")
	step(succeeded, batch+1, "v2")
}
