package sites

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/sites/external"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/ingress/ingresstest"
	"github.com/holt-project/holt/internal/sites/routing"
	"github.com/holt-project/holt/internal/sleep"
)

func nodeAt(addresses ...string) *corev1.Node {
	n := &corev1.Node{}
	for _, a := range addresses {
		n.Status.Addresses = append(n.Status.Addresses, corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: a})
	}
	return n
}

func recordOf(kept string) *corev1.ConfigMap {
	c := external.Record{}.ConfigMap()
	c.Data[external.ServersKey] = "192.0.2.10 192.0.2.100 2001:db8:5::10"
	c.Data[external.KeptKey] = kept
	return c
}

func externalName(namespace, name, host string) *corev1.Service {
	return &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name},
		Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeExternalName, ExternalName: host}}
}

// The guard is only asked here. Nothing is dialled.
func TestDecisionsAboutExternalHosts(t *testing.T) {
	g := newExternalGuard(Config{Guard: testGuard(), Node: func() *corev1.Node { return nodeAt("192.0.2.2", "2001:db8:1::2") }})
	record, _ := external.ParseRecord(recordOf("shop ExternalName h:443 192.168.7.7 192.0.2.10\nother auth-url h:443 192.168.8.8"))
	g.configure(dualstack.ValidPrefixes("10.0.0.0/8", "192.0.2.0/24", "fd00:1::/32", "127.0.0.0/8"), record,
		&routing.Table{Listeners: []routing.Listener{{Port: 443}, {Address: netip.MustParseAddr("192.0.2.51"), Port: 443}}})
	exposed := &corev1.Service{Spec: corev1.ServiceSpec{ExternalIPs: []string{"203.0.113.9"}}}
	exposed.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: "192.0.2.50"}, {IP: "192.0.2.51"}, {IP: "2001:db8:9::1"}}
	g.updateServices([]servicefeed.Entry{{Name: types.NamespacedName{Name: "lb"}, Service: exposed}})
	verdict := func(kind external.Kind, address string, port uint16) string {
		addr := netip.MustParseAddr(address)
		target := external.Target{Namespace: "shop", Kind: kind, Host: "h", Port: port}
		switch d := g.decide(target, []netip.Addr{addr}, g.tableHasPort(port)); {
		case len(d.allowed) == 0 && d.refusal.Private:
			return "private"
		case len(d.allowed) == 0:
			return "never"
		case d.allowed[0].Addr() == addr:
			return "dialled"
		default:
			return d.allowed[0].Addr().String()
		}
	}
	// Each key has the verdicts for an ExternalName and an auth-url at a port of sites, and for an auth-url at another port.
	for want, addresses := range map[string]string{
		"dialled dialled dialled": "198.51.100.1 2001:db8:2::1 64:ff9b::198.51.100.1 172.32.0.1 10.1.2.3 64:ff9b::10.1.2.3 fd00:1::1",
		"private private private": "172.16.0.1 192.168.0.1 192.168.8.8 100.64.0.1 198.18.0.1 240.0.0.1 0.1.2.3 fd00:2::1 fec0::1 " +
			"::ffff:192.168.0.1 64:ff9b::192.168.0.1 64:ff9b:1::198.51.100.1 2002:c0a8:1::1 2001::1 2001:db8:1::77",
		"dialled private private": "192.168.7.7",
		"never 192.0.2.2 never":   nodeAddr + " 192.0.2.10 192.0.2.100 2001:db8:5::10 ::ffff:192.0.2.10 64:ff9b::192.0.2.100",
		"never dialled never":     "192.0.2.51",
		"never never never": "10.42.0.1 10.43.0.1 192.0.2.50 203.0.113.9 2001:db8:9::1 ::ffff:10.43.0.1 64:ff9b::10.42.0.1 " +
			"64:ff9b:1::192.0.2.50 ::ffff:0:10.42.0.1 ::10.42.0.1 2002:a2a:1::1 127.0.0.1 ::1 ::ffff:127.0.0.1 64:ff9b::127.0.0.1 " +
			"0.0.0.0 :: 169.254.0.7 64:ff9b::169.254.0.7 fe80::7 224.0.0.1",
	} {
		for address := range strings.FieldsSeq(addresses) {
			got := verdict(external.Name, address, 443) + " " + verdict(external.AuthURL, address, 443) + " " +
				verdict(external.AuthURL, address, 6443)
			if got != want {
				t.Errorf("%s: %s, want %s", address, got, want)
			}
		}
	}
	if got := verdict(external.Name, "192.168.7.7", 22); got != "private" {
		t.Errorf("another port of a kept host: %s", got)
	}
	g.updateServices([]servicefeed.Entry{{Name: types.NamespacedName{Name: "lb"}}})
	if got := verdict(external.Name, "203.0.113.9", 443); got != "dialled" {
		t.Errorf("the address of a deleted Service: %s", got)
	}
}

func TestAPrivateHostNeedsTheSettingsOrTheRecord(t *testing.T) {
	f := newFixture(t)
	f.addBackend("nas", "192.168.1.5:80", httptest.NewServer)
	for _, namespace := range []string{"default", "other"} {
		f.services.SetService(nil, externalName(namespace, "x", "192.168.1.5.test"))
	}
	const auth = "auth-url: http://192.168.1.5.test/"
	apply := func(more ...metav1.Object) {
		f.apply(append(more, ingresstest.New("i", "Prefix h/ x"), ingresstest.New("other/i", "Prefix g/ x"),
			ingresstest.New("auth", "Prefix auth-h/ a", auth), ingresstest.New("other/auth", "Prefix auth-g/ a", auth))...)
	}
	apply(recordOf("default ExternalName 192.168.1.5.test:80 192.168.1.5\ndefault auth-url 192.168.1.5.test:80 192.168.1.5"))
	f.awaitAnswer("h/ -> 200 nas")
	f.expect("g/ -> 503", "auth-h/ -> 200 a", "auth-g/ -> 500") // the last must not get the connection of the one before

	apply(recordOf("default ExternalName 192.168.1.5.test:80 192.168.1.6")) // the name has moved since the upgrade
	f.awaitAnswer("h/ -> 503")

	apply() // the leader has not written a record yet
	f.awaitAnswer("g/ -> 200 nas")

	apply(recordOf(""))
	f.awaitAnswer("g/ -> 503")
	apply(recordOf(""), &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: feed.SettingsNamespace, Name: feed.SettingsName},
		Data: map[string]string{feed.PrivateBackendsKey: "192.168.1.0/24"}})
	f.awaitAnswer("g/ -> 200 nas")
	f.awaitAnswer("auth-g/ -> 200 other/a")

	balancer := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "web", Name: "lb"}}
	balancer.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: "192.168.1.5"}}
	f.services.SetService(nil, balancer)
	f.awaitAnswer("g/ -> 503")
}

func TestFindingsAreReported(t *testing.T) {
	for kept, want := range map[string]string{
		"": `"refused":[{"namespace":"default","kind":"ExternalName","host":"192.168.1.5.test","port":80,"address":"192.168.1.5","private":true}]`,
		"default ExternalName 192.168.1.5.test:80": `{"resolved":[{"namespace":"default","kind":"ExternalName","host":"192.168.1.5.test",` +
			`"port":80,"addresses":["192.168.1.5"]}]}`,
	} {
		f := newFixture(t)
		f.services.SetService(nil, externalName("default", "x", "192.168.1.5.test"))
		f.apply(ingresstest.New("i", "Prefix h/ x"), recordOf(kept))
		f.awaitReport(want)
	}
}

func TestAnAuthURLOfTheClustersSitesStaysOnTheNode(t *testing.T) {
	f := newFixture(t, func(c *Config) { c.Node = func() *corev1.Node { return nodeAt("192.0.2.2") } })
	f.addBackend("a load balancer of another namespace", "192.0.2.100:80", httptest.NewServer)
	f.addBackend("another port of the node", "192.0.2.2:8080", httptest.NewServer)
	f.apply(recordOf(""), ingresstest.New("other/login", "Prefix 192.0.2.100.test/ a"),
		ingresstest.New("i", "Prefix h/ a", "auth-url: http://192.0.2.100.test/check", "auth-response-headers: Got-X-Forwarded-Host"),
		ingresstest.New("j", "Prefix g/ a", "auth-url: http://192.0.2.100.test:8080/"))
	f.mu.Lock()
	f.backends["192.0.2.2:80"] = f.ports[80]
	f.mu.Unlock()
	f.expect("h/ -> 401", "h/ Cookie:session=1 -> 200 a; Got-Got-X-Forwarded-Host: 192.0.2.100.test", "g/ -> 500")
}

func TestDeadNamesOfANamespaceDelayNoOtherNamespace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hanging, fast atomic.Int64
		ls := lookups{log: slog.New(slog.DiscardHandler), answered: func() {}}
		ls.lookup = func(ctx context.Context, _, host string) ([]netip.Addr, error) {
			switch {
			case strings.HasPrefix(host, "dead"):
				hanging.Add(1)
				<-ctx.Done()
			case strings.HasPrefix(host, "fast"):
				fast.Add(1)
			case host == "failing":
				return nil, &net.DNSError{IsTemporary: true}
			}
			return []netip.Addr{netip.MustParseAddr("198.51.100.1")}, ctx.Err()
		}
		bystander := external.Target{Namespace: "c", Host: "h"}
		failing := external.Target{Namespace: "c", Host: "failing"}
		targets := map[external.Target]bool{bystander: true, failing: true}
		for i := range 1000 {
			targets[external.Target{Namespace: "a", Host: fmt.Sprint("dead", i)}] = true
			targets[external.Target{Namespace: "b", Host: fmt.Sprint("fast", i)}] = true
		}
		ls.update(t.Context(), targets)
		synctest.Wait()
		answers := ls.update(t.Context(), targets)
		if _, known := answers[failing]; len(answers[bystander]) != 1 || known || hanging.Load() != parallelLookups {
			t.Errorf("the bystander has %v, a failure counts: %v, and %d lookups hang", answers[bystander], known, hanging.Load())
		}
		time.Sleep(maxFailures * resolveInterval)
		before := fast.Load()
		time.Sleep(100 * time.Second)
		synctest.Wait()
		if _, known := ls.update(t.Context(), targets)[failing]; !known || fast.Load()-before > 3000 {
			t.Errorf("lasting failures count: %v, and %d lookups in 100 s", known, fast.Load()-before)
		}
		ls.update(t.Context(), nil)
		ls.wg.Wait()
	})
}

func TestTheFirstTableWaitsForItsExternalNames(t *testing.T) {
	for delay, want := range map[time.Duration]string{firstLookupTimeout / 2: "[198.51.100.1:80]", time.Hour: "[]"} {
		synctest.Test(t, func(t *testing.T) {
			cfg := Config{Guard: testGuard(), Services: servicefeed.New(), Node: func() *corev1.Node { return nil }}
			cfg.Guard.Lookup = func(ctx context.Context, network, host string) ([]netip.Addr, error) {
				sleep.For(ctx, delay)
				return testGuard().Lookup(ctx, network, host)
			}
			cfg.Services.SetService(nil, externalName("default", "x", "198.51.100.1.test"))
			x := newExternals(cfg, newReporter(cfg))
			go x.run(t.Context())
			var got []netip.AddrPort
			e := newEndpoints(cfg.Services, x, nil)
			e.set = func(_ routing.EndpointsKey, addrs []netip.AddrPort) { got = addrs }
			e.setMark = func(types.NamespacedName, appsleep.Mark) {}
			e.add(map[routing.EndpointsKey]bool{{Namespace: "default", Service: "x", Port: "80"}: true})
			if fmt.Sprint(got) != want {
				t.Errorf("after a lookup of %v the table has %v", delay, got)
			}
		})
	}
}

func TestAnAuthURLWaitsUntilItsPortIsOpenOrBlocked(t *testing.T) {
	for want, report := range map[bool]feed.Report{true: {Ports: []uint16{80}}, false: {Blocked: map[uint16]string{80: "taken"}}} {
		synctest.Test(t, func(t *testing.T) {
			r := newReporter(Config{})
			time.AfterFunc(time.Second, func() { r.set(report) })
			if got := r.awaitPort(t.Context(), 80); got != want {
				t.Errorf("%v: %v", report, got)
			}
		})
	}
}
