package gateway

import (
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	v1 "sigs.k8s.io/gateway-api/apis/v1"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/gateway"
	"github.com/holt-project/holt/server/api/customresources"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/loadbalancer"
	"github.com/holt-project/holt/server/controllers/portclaim"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/sites/gatewayapi"
)

const web = "spec: {gatewayClassName: holt, listeners: [{name: l, port: 80, protocol: HTTP}]"

type fixture struct {
	t      *testing.T
	c      *controllertest.Cluster
	reader Reader
	loops  []*controllertest.Loop
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, c: controllertest.New(t)}
	f.c.Kinds.Extend(customresources.NewCatalog(f.c.Store, nil).Kinds)
	ops, err := gatewayapi.Bundle().CreateOps(f.c.Kinds, time.Now())
	f.check(err)
	_, err = f.c.Propose(t.Context(), ops)
	f.check(err)
	f.c.Reject = func(obj fsm.Value) error {
		if s, ok := obj.(*corev1.Service); ok {
			s.Spec.IPFamilies = []corev1.IPFamily{corev1.IPv4Protocol} // as admission does
		}
		return nil
	}
	f.loops = f.c.Loops(New(Config{Kinds: f.c.Kinds, Reader: &f.reader}), loadbalancer.New(loadbalancer.Config{}))
	f.c.Idle(f.loops...) // a new cluster needs no write
	return f
}

func (f *fixture) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// settle also checks that the watches have missed nothing, and that the statuses fit their schemas.
func (f *fixture) settle() {
	f.t.Helper()
	f.c.Settle(nil, f.loops...)
	f.c.Idle(f.loops...)
	for o := range f.c.Store.View().List(kinds.CustomObjects, "") {
		f.check(f.c.Kinds.ByStore(o.Resource).ValidateCreate(o.Value).ToAggregate())
	}
}

func (f *fixture) write(verb controllers.Verb, resource, name, content string) {
	f.t.Helper()
	o := &kinds.CustomObject{}
	f.check(yaml.Unmarshal([]byte(content), o))
	o.SetGroupVersionKind(f.c.Kinds.ByStore(resource).GVK)
	o.Namespace = "default"
	o.Name = name
	if old, ok := f.c.Store.View().Get(keyOf(resource, nameOf(o))); ok {
		o.ObjectMeta = *old.Value.(*kinds.CustomObject).ObjectMeta.DeepCopy()
	}
	f.check(f.c.Writer.Write(f.t.Context(), "test", []controllers.Change{{Verb: verb, Resource: resource, Object: o}})[0])
	f.settle()
}

func read[T any](f *fixture, resource, name string) *T {
	o, _ := f.c.Store.View().Get(fsm.Key{Resource: resource, Namespace: "default", Name: name})
	return decode[T](o)
}

// wantPlace checks the address of a programmed Gateway, or else a part of the message.
func (f *fixture) wantPlace(name, want string) {
	f.t.Helper()
	f.settle()
	s := read[v1.Gateway](f, gateway.Gateways, name).Status
	got := meta.FindStatusCondition(s.Conditions, "Programmed").Message
	if meta.IsStatusConditionTrue(s.Conditions, "Programmed") {
		got = s.Addresses[0].Value
	}
	if !strings.Contains(got, want) {
		f.t.Fatalf("Gateway %s: %q, want %q", name, got, want)
	}
}

func TestAddresses(t *testing.T) {
	f := newFixture(t)
	node := controllertest.Node("n", 1, time.Now())
	node.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: "192.0.2.1"}}
	f.c.Put(node)
	report := func(r feed.Report) {
		node.Annotations = map[string]string{feed.ReportAnnotation: r.String()}
		f.c.Put(node)
	}
	f.write(controllers.Create, gateway.Gateways, "old", web+"}")
	f.wantPlace("old", "No ready node")
	report(feed.Report{Blocked: map[uint16]string{80: "nginx has it"}})
	f.wantPlace("old", "nginx has it")
	report(feed.Report{Ports: []uint16{80}})
	f.wantPlace("old", "192.0.2.1")
	if claim, _ := f.reader.PortClaims().Oldest(f.c.Store.View(), 80); claim.Name != "old" {
		t.Errorf("port 80 is claimed by %q", claim)
	}

	f.c.Put(&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: portclaim.RangesKey.Namespace, Name: portclaim.RangesKey.Name},
		Data: map[string]string{"default": "192.0.2.50-192.0.2.60"}})
	name := "1." + strings.Repeat("long", 30)
	f.write(controllers.Create, gateway.Gateways, name, web+", infrastructure: {labels: {team: a}}}")
	f.wantPlace(name, "192.0.2.50")
	f.wantPlace("old", "192.0.2.1")

	service := controllertest.List[*corev1.Service](f.c)[0].Name
	controllertest.Edit(f.c, service, func(s *corev1.Service) { s.Labels["other"] = "b" })
	f.write(controllers.Update, gateway.Gateways, name, web+", addresses: [{value: 192.0.2.99}]}")
	f.wantPlace(name, "outside the ranges")
	f.write(controllers.Update, gateway.Gateways, name, web+", addresses: [{value: 192.0.2.55}]}")
	f.wantPlace(name, "192.0.2.55")
	if labels := controllertest.Get[*corev1.Service](f.c, service).Labels; labels["team"] != "" || labels["other"] != "b" {
		t.Errorf("the Service has the labels %v", labels)
	}
	f.write(controllers.Update, gateway.Gateways, name, strings.Replace(web, "holt", "other", 1)+"}")
	if _, ok := controllertest.Find[*corev1.Service](f.c, service); ok {
		t.Error("the Gateway of another class keeps its Service")
	}
}

func TestRouteKeepsTheEntriesOfOthers(t *testing.T) {
	f := newFixture(t)
	parents := func() []v1.RouteParentStatus { return read[v1.GRPCRoute](f, gateway.GRPCRoutes, "r").Status.Parents }
	f.write(controllers.Create, gateway.Gateways, "g", web+"}")
	f.write(controllers.Create, gateway.GRPCRoutes, "r", "spec: {parentRefs: [{name: g}], rules: [{backendRefs: [{name: app, port: 80}]}]}")
	f.write(controllers.UpdateStatus, gateway.GRPCRoutes, "r", `status: {parents: [{parentRef: {name: x}, controllerName: x.test/y,
  conditions: [{type: Accepted, status: "True", reason: Accepted, message: "", lastTransitionTime: "2026-01-01T00:00:00Z"}]}]}`)
	if p := parents(); len(p) != 2 || !meta.IsStatusConditionFalse(p[1].Conditions, "ResolvedRefs") {
		t.Fatalf("without the Service: %+v", p)
	}
	f.c.Create(&corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: "app"}, Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: 80}}}})
	f.settle()
	if p := parents(); !meta.IsStatusConditionTrue(p[1].Conditions, "ResolvedRefs") {
		t.Fatalf("with the Service: %+v", p)
	}
	f.write(controllers.Delete, gateway.Gateways, "g", "{}")
	if p := parents(); len(p) != 1 || p[0].ControllerName != "x.test/y" {
		t.Fatalf("without the Gateway: %+v", p)
	}
}

func TestOlderDefinitionCausesNoEndlessWrites(t *testing.T) {
	f := newFixture(t)
	d, err := kinds.WholeDefinition(controllertest.Get[*apiextensionsv1.CustomResourceDefinition](f.c, kinds.PublicName(gateway.Classes)))
	f.check(err)
	delete(d.Spec.Versions[0].Schema.OpenAPIV3Schema.Properties["status"].Properties, "supportedFeatures")
	f.c.Put(d)
	d = controllertest.Get[*apiextensionsv1.CustomResourceDefinition](f.c, kinds.PublicName(gateway.HTTPRoutes))
	d.Annotations["gateway.networking.k8s.io/bundle-version"] = "v1.2.0"
	f.c.Put(d)
	f.settle()
	if s := f.reader.objects(f.c.Store.View()).Classes[0].Status; !meta.IsStatusConditionFalse(s.Conditions, "SupportedVersion") || len(s.SupportedFeatures) > 0 {
		t.Errorf("status: %+v", s)
	}
}

func TestAgentsAndACMEGetOnlyPermittedSecrets(t *testing.T) {
	f := newFixture(t)
	selected := func() (keys []fsm.Key) {
		f.reader.Feed().Select(f.c.Store.View(), func(k fsm.Key, use feed.Use) {
			keys = append(keys, k)
			if k.Resource == secrets && use != feed.Certificate {
				t.Errorf("agents get more than the certificate of %v", k)
			}
		})
		return keys
	}
	const listener = ", listeners: [{name: l, port: 443, protocol: HTTPS, hostname: x.test, tls: {certificateRefs: "
	f.write(controllers.Create, gateway.Gateways, "other", "spec: {gatewayClassName: other"+listener+"[{name: theirs}]}}]}")
	if keys := selected(); len(keys) > 0 {
		t.Errorf("without a Gateway of Holt, agents get %v", keys)
	}
	f.write(controllers.Create, gateway.Gateways, "g", "spec: {gatewayClassName: holt"+listener+"[{name: own}, {name: foreign, namespace: b}]}}]}")
	if keys := slices.DeleteFunc(selected(), func(k fsm.Key) bool { return k.Resource != secrets }); len(keys) != 1 || keys[0].Name != "own" {
		t.Errorf("agents get the Secrets %v", keys)
	}
	r, claims := f.reader.Certificates().List(f.c.Store.View())
	if len(r) != 1 || r[0].Secret != "own" || !slices.Equal(r[0].Hosts, []string{"x.test"}) || !slices.Equal(r[0].Ports, []uint16{443}) || len(claims) != 1 {
		t.Errorf("ACME gets %+v and %+v", r, claims)
	}
}
