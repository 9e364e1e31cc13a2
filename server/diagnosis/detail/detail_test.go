package detail_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"testing"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/strategicpatch"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/console/consoletest"
	"github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/diagnosis/detail"
)

const shop = "default/deployment/shop"

func get(t *testing.T, c *consoletest.Cluster, user auth.User, id string, code int) (d detail.Detail) {
	t.Helper()
	w := httptest.NewRecorder()
	detail.New(detail.Config{Store: c.Store, Kinds: c.Kinds, Authz: c.Authz, Listeners: c.Sites.Gateways.Reader.Listeners}).
		Serve(w, httptest.NewRequest(http.MethodGet, detail.Path+"?id="+id, nil), user)
	if w.Code != code {
		t.Fatalf("%s: got %d, want %d: %s", id, w.Code, code, w.Body)
	}
	testkit.Must(t, json.Unmarshal(w.Body.Bytes(), &d))
	return d
}

func newShop(t *testing.T, replicas int) *consoletest.Cluster {
	c := consoletest.New(t)
	c.AddApp("default/shop", replicas)
	c.AddApp("default/other", 1)
	c.Run()
	return c
}

func TestCrashComesFirstAndOnce(t *testing.T) {
	c := newShop(t, 201)
	pod := c.Crash("default")
	d := get(t, c, consoletest.Admin, shop, 200)
	consoletest.Equal(t, "pods and findings", []any{len(d.Pods), d.Pods[0].Name, len(d.Diagnosis.Findings)}, []any{200, pod.Name, 1})
	consoletest.Equal(t, "hops", append(d.Hosts, d.Services...), []detail.Hop{
		{Object: "ingress/shop", Name: "shop.test", Detail: "/"}, {Object: "service/shop", Name: "shop", Detail: "ClusterIP 80/TCP"}})
}

func TestBrokenHops(t *testing.T) {
	c := newShop(t, 1)
	controllertest.Edit(c.Cluster, "shop", func(s *corev1.Service) { s.Spec.Selector = map[string]string{"typo": "shop"} })
	c.Run()
	d := get(t, c, consoletest.Admin, shop, 200)
	consoletest.Equal(t, "problems", []any{d.Hosts[0].Problem, d.Services[0].Problem, len(d.Diagnosis.Findings)},
		[]any{"", "has no ready endpoint: no pod has the labels typo=shop", 1})

	c.Add("pods", "default/db", `spec: {containers: [{name: a, image: i}], volumes: [{name: v, persistentVolumeClaim: {claimName: data}}]}`)
	d = get(t, c, consoletest.Admin, "default/pod/db", 200)
	consoletest.Equal(t, "volumes", d.Volumes, []detail.Hop{{Object: "persistentvolumeclaim/data", Name: "data", Problem: "does not exist"}})
}

func TestRights(t *testing.T) {
	c := newShop(t, 1)
	c.Crash("default")
	c.Grant("deployments")
	for id, code := range map[string]int{"": 400, "default/secret/a": 400, "foreign/deployment/gone": 403, "default/deployment/gone": 404} {
		get(t, c, consoletest.Tenant, id, code)
	}
	d := get(t, c, consoletest.Tenant, shop, 200)
	consoletest.Equal(t, "omitted", d.Omitted, []string{"pods", "replicasets", "services", "ingresses"})
	if text := fmt.Sprint(d); regexp.MustCompile(`shop-|shop\.test|service/|OOM`).MatchString(text) {
		t.Errorf("the answer quotes a forbidden object: %s", text)
	}
}

func TestUndo(t *testing.T) {
	c := newShop(t, 1)
	c.Add("statefulsets.apps", "default/db", consoletest.Workload("db", 1))
	c.Run()
	undo[*appsv1.StatefulSet](t, c, "default/statefulset/db")
	d := undo[*appsv1.Deployment](t, c, shop)
	consoletest.Equal(t, "annotations", d.Annotations, map[string]string{"deployment.kubernetes.io/revision": "3"})

	controllertest.Edit(c.Cluster, "shop", func(d *appsv1.Deployment) { d.Spec.Paused = true })
	consoletest.Equal(t, "patch while paused", get(t, c, consoletest.Admin, shop, 200).Revisions[1].Patch, nil)
}

// undo adds a variable, and takes it back with the patch of the first revision.
func undo[T fsm.Value](t *testing.T, c *consoletest.Cluster, id string) (patched T) {
	key, _ := apps.Parse(id)
	first := controllertest.Get[T](c.Cluster, key.Name)
	controllertest.Edit(c.Cluster, key.Name, func(app T) {
		app.SetAnnotations(map[string]string{"kubernetes.io/change-cause": "second"})
		apps.Template(app).Spec.Containers[0].Env = []corev1.EnvVar{{Name: "A"}}
	})
	c.Run()
	r := get(t, c, consoletest.Admin, id, 200).Revisions[1]
	consoletest.Equal(t, "fields", r.Fields, []holtapi.ChangedField{{Path: "spec.template.spec.containers[main].env[A].name", From: "A"}})
	must := func(data []byte, err error) []byte {
		testkit.Must(t, err)
		return data
	}
	object := must(json.Marshal(controllertest.Get[T](c.Cluster, key.Name)))
	patch := must(json.Marshal(r.Patch))
	switch types.PatchType(r.PatchType) {
	case types.JSONPatchType:
		ops, err := jsonpatch.DecodePatch(patch)
		object = must(ops.Apply(must(object, err)))
	case types.StrategicMergePatchType:
		object = must(strategicpatch.StrategicMergePatch(object, patch, first))
	}
	testkit.Must(t, json.Unmarshal(object, &patched))
	consoletest.Equal(t, "template", apps.Template(patched), apps.Template(first))
	c.Put(patched)
	c.Run()
	d := get(t, c, consoletest.Admin, id, 200)
	consoletest.Equal(t, "revisions", []any{len(d.Revisions), d.Revisions[0].Current, d.Revisions[0].Number, d.Pods[0].Revision}, []any{2, true, 3, 3})
	return controllertest.Get[T](c.Cluster, key.Name)
}
