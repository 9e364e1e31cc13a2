package sitefeed_test

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/internal/sites/ingress/ingresstest"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

// fixture follows a cluster with the class holt.
type fixture struct {
	*controllertest.Cluster
	t    *testing.T
	feed *sitefeed.Feed
}

func newFixture(t *testing.T, sources ...sitefeed.Source) fixture {
	c := controllertest.New(t)
	c.Create(&networkingv1.IngressClass{ObjectMeta: metav1.ObjectMeta{Name: ingress.Class},
		Spec: networkingv1.IngressClassSpec{Controller: ingress.Controller}})
	return fixture{c, t, sitefeed.New(c.Store, nil, append(sources, sitefeed.IngressSource()), slog.New(slog.DiscardHandler))}
}

// keys returns the keys that nodes get of an object, or "nothing".
func (f fixture) keys(resource, namespace, name string) string {
	f.t.Helper()
	sent := f.feed.Line(fsm.Key{Resource: resource, Namespace: namespace, Name: name})
	if sent == nil {
		return "nothing"
	}
	if strings.Contains(string(sent), planted) {
		f.t.Errorf("nodes get %s", sent)
	}
	var line struct {
		Object struct{ Data map[string]string }
	}
	testkit.Must(f.t, json.Unmarshal(sent, &line))
	return strings.Join(slices.Sorted(maps.Keys(line.Object.Data)), " ")
}

const planted = "planted"

func crowdedSecret(namespace, name string) *corev1.Secret {
	notes := map[string]string{"note": planted}
	return &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name, Labels: notes, Annotations: notes},
		Data: map[string][]byte{"tls.crt": {1}, "tls.key": {1}, "ca.crt": {1}, "auth": {1}, "admin.password": {1}}}
}

func TestNodesGetOnlyTheKeysOfAUse(t *testing.T) {
	f := newFixture(t)
	f.Put(crowdedSecret("default", "s"))
	for _, c := range [][2]string{ // one Secret changes its use, and nothing else
		{"tls s h", "tls.crt tls.key"},
		{"tls s h; auth-type: basic; auth-secret: s", "auth tls.crt tls.key"},
		{"auth-type: basic; auth-secret: default/s", "auth"},
		{"auth-secret: s", "nothing"},
		{"auth-tls-secret: s", "ca.crt"},
		{"auth-tls-secret: s; auth-tls-verify-client: off", "nothing"},
		{"proxy-ssl-secret: s", "nothing"},
		{"proxy-ssl-secret: s; backend-protocol: https", "tls.crt tls.key"},
		{"proxy-ssl-secret: s; backend-protocol: GRPCS; proxy-ssl-verify: on", "ca.crt tls.crt tls.key"},
	} {
		f.Put(ingresstest.New("i", append(strings.Split(c[0], "; "), "class holt", "Prefix h/ a")...))
		if got := f.keys("secrets", "default", "s"); got != c[1] {
			t.Errorf("%s: nodes get %s, want %s", c[0], got, c[1])
		}
	}
}

func TestNodesGetOnlyTheCAOfAConfigMap(t *testing.T) {
	f := newFixture(t, sitefeed.Source{Select: func(_ fsm.View, add sitefeed.Add) {
		add(fsm.Key{Resource: "configmaps", Namespace: "default", Name: "c"}, feed.Authority)
	}})
	f.Put(&corev1.ConfigMap{ObjectMeta: crowdedSecret("default", "c").ObjectMeta,
		Data: map[string]string{"ca.crt": "a", "app.yaml": planted}, BinaryData: map[string][]byte{planted: {1}}})
	if got := f.keys("configmaps", "default", "c"); got != "ca.crt" {
		t.Errorf("nodes get %s", got)
	}
}

func TestTheDefaultCertificateNeedsAnIngress(t *testing.T) {
	f := newFixture(t, sitefeed.Source{Select: func(_ fsm.View, add sitefeed.Add) { add(sitefeed.SettingsKey, feed.Whole) }})
	f.Put(crowdedSecret("default", "s"))
	f.Put(&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: feed.SettingsNamespace, Name: feed.SettingsName},
		Data: map[string]string{"default-certificate": "default/s"}})
	without := f.keys("secrets", "default", "s")
	f.Put(ingresstest.New("i", "class holt", "default a"))
	if with := f.keys("secrets", "default", "s"); without != "nothing" || with != "tls.crt tls.key" {
		t.Errorf("nodes get %s, and with an Ingress %s", without, with)
	}
}

func TestNoSiteGetsASecretOfTheCluster(t *testing.T) {
	for _, name := range []string{"holt-cluster", "holt-front-proxy", "holt-token-1", "holt-acme"} {
		f := newFixture(t)
		f.Put(crowdedSecret("kube-system", name))
		f.Put(ingresstest.New("kube-system/i", "class holt", "Prefix h/ a", fmt.Sprintf("tls %s h", name), "auth-tls-secret: "+name))
		if got := f.keys("secrets", "kube-system", name); got != "nothing" || sitefeed.Secret(f.Store.View(), "kube-system", name) != nil {
			t.Errorf("%s is readable, and nodes get %s", name, got)
		}
	}
}

func TestNodesGetOnlyTheHashesOfAUserMap(t *testing.T) {
	f := newFixture(t)
	secret := crowdedSecret("default", "s")
	secret.Data["ann"] = []byte("$apr1$salt$hash\n")
	f.Put(secret)
	f.Put(ingresstest.New("i", "class holt", "auth-type: basic", "auth-secret: s", "auth-secret-type: auth-map"))
	if got := f.keys("secrets", "default", "s"); got != "ann" {
		t.Errorf("nodes get %q", got)
	}
}

func TestNodesGetTheServiceOfAnAuthURL(t *testing.T) {
	f := newFixture(t)
	key := fsm.Key{Resource: "services", Namespace: "sso", Name: "login"}
	f.Put(ingresstest.New("i", "class holt", "auth-url: http://login.sso.svc/"))
	f.Put(&corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "sso", Name: "login", Annotations: map[string]string{ingress.AllowAuthAnnotation: "*"}},
		Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: 80}}}})
	if got := string(f.feed.Line(key)); !strings.Contains(got, ingress.AllowAuthAnnotation) {
		t.Errorf("nodes get %q", got)
	}
}
