package externalhosts

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/sites/external"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/internal/sites/ingress/ingresstest"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

type fixture struct {
	*ct.Cluster
	t    *testing.T
	loop *ct.Loop
}

// newFixture returns a cluster of an older release, with sites that have three external hosts.
func newFixture(t *testing.T, sitesOff bool) fixture {
	c := ct.New(t)
	for _, name := range []string{"default", "kube-system"} {
		c.Put(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}})
	}
	c.Create(&networkingv1.IngressClass{ObjectMeta: metav1.ObjectMeta{Name: ingress.Class},
		Spec: networkingv1.IngressClassSpec{Controller: ingress.Controller}})
	c.Put(externalName("nas", "nas.lan"))
	c.Put(externalName("cdn", "cdn.example"))
	c.Put(externalName("unused", "printer.lan"))
	c.Create(ingresstest.New("i", "class holt", "Prefix h.example/ nas", "Prefix h.example/c cdn", "auth-url: https://$host/auth"),
		ingresstest.New("foreign", "class nginx", "Prefix g.example/ unused"))
	servers := []netip.Addr{netip.MustParseAddr("192.0.2.2"), netip.MustParseAddr("192.0.2.1")}
	return fixture{c, t, c.Loop(New(Config{SitesOff: sitesOff, Servers: func() []netip.Addr { return servers }}))}
}

func externalName(name, host string) *corev1.Service {
	return &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name},
		Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeExternalName, ExternalName: host}}
}

// answer lets a serving node report lines of the record's form.
func (f fixture) answer(node string, lines ...string) {
	r, _ := external.ParseRecord(&corev1.ConfigMap{Data: map[string]string{external.KeptKey: strings.Join(lines, "\n")}})
	report := feed.Report{Ports: []uint16{80}}
	for t, addrs := range r.Kept {
		report.External.Resolved = append(report.External.Resolved, external.Answer{Target: t, Addresses: addrs})
	}
	n := ct.Node(node, 1, time.Now())
	n.Annotations = map[string]string{feed.ReportAnnotation: report.String()}
	f.Put(n)
}

func (f fixture) expect(lines ...string) {
	f.t.Helper()
	f.Settle(nil, f.loop)
	data := sitefeed.Record(f.Store.View()).ConfigMap().Data
	if got := strings.TrimSpace(data[external.KeptKey]); got != strings.Join(lines, "\n") || data[external.ServersKey] != "192.0.2.1 192.0.2.2" {
		f.t.Fatalf("the record is %q, want %q", data, lines)
	}
}

const (
	cdn  = "default ExternalName cdn.example:80"
	nas  = "default ExternalName nas.lan:80"
	auth = "default auth-url h.example:443"
)

func TestAnUpgradeKeepsTheHostsOfItsTime(t *testing.T) {
	f := newFixture(t, false)
	f.expect(cdn, nas, auth)

	f.Create(ingresstest.New("later", "class holt", "Prefix later.example/ unused"))
	f.answer("old")
	f.answer("new", cdn, nas+" 192.168.1.5", auth+" 10.0.0.1", "default ExternalName printer.lan:80 192.168.1.9")
	f.expect(cdn, nas, auth)

	f.answer("old", cdn, nas+" 192.168.1.6 192.168.1.5", auth+" 10.0.0.1")
	f.expect(nas+" 192.168.1.5 192.168.1.6", auth+" 10.0.0.1")

	for _, node := range []string{"old", "new"} { // the namespace points its names elsewhere
		f.answer(node, cdn+" 192.168.1.9", nas+" 192.168.1.9")
	}
	f.expect(nas+" 192.168.1.5 192.168.1.6", auth+" 10.0.0.1")

	f.Put(&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: feed.SettingsNamespace, Name: feed.SettingsName},
		Data: map[string]string{feed.PrivateBackendsKey: "10.0.0.0/8 192.168.1.6"}})
	f.expect(nas + " 192.168.1.5")

	f.Remove(ct.Get[*corev1.Namespace](f.Cluster, "default"))
	f.expect()
}

func TestAClusterWithoutSitesKeepsNothing(t *testing.T) { newFixture(t, true).expect() }
