package acme

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/acmetest"
	"github.com/holt-project/holt/server/controllers/acme/dns01"
	"github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/objects/acmestate"
)

// strictZone is the authoritative server of home.test, and applies wildcards as RFC 4592 specifies.
type strictZone struct {
	address string
	// txt is the primary server, which takes the updates. Without it, the zone has no TXT records.
	txt *acmetest.NameServer

	mu      sync.Mutex
	records []dns.RR
}

func startStrictZone(t *testing.T, txt *acmetest.NameServer, lines ...string) *strictZone {
	packets, err := net.ListenPacket("udp", "127.0.0.1:0")
	testkit.Must(t, err)
	z := &strictZone{address: packets.LocalAddr().String(), txt: txt}
	z.add(t, "@ SOA ns admin 1 1 1 1 1")
	z.add(t, lines...)
	var serving sync.WaitGroup
	serving.Go(func() { _ = (&dns.Server{PacketConn: packets, Handler: z}).ActivateAndServe() }) // until its socket is closed
	t.Cleanup(func() {
		packets.Close()
		serving.Wait()
	})
	return z
}

func (z *strictZone) add(t *testing.T, lines ...string) {
	z.mu.Lock()
	defer z.mu.Unlock()
	for _, line := range lines {
		rr, err := dns.NewRR("$ORIGIN home.test.\n" + line)
		testkit.Must(t, err)
		z.records = append(z.records, rr)
	}
}

func (z *strictZone) ServeDNS(w dns.ResponseWriter, m *dns.Msg) {
	q := m.Question[0]
	reply := new(dns.Msg).SetReply(m)
	if q.Qtype == dns.TypeTXT {
		if primary, err := dns.Exchange(m, z.txt.Address); err == nil {
			reply = primary
		}
	} else {
		reply.Answer = z.lookup(q.Name, q.Qtype)
	}
	_ = w.WriteMsg(reply) // a lost answer fails the test
}

func (z *strictZone) lookup(name string, kind uint16) (answers []dns.RR) {
	z.mu.Lock()
	defer z.mu.Unlock()
	var owners []string
	if z.txt != nil {
		owners = z.txt.TXT()
	}
	for _, rr := range z.records {
		owners = append(owners, rr.Header().Name)
	}
	closestEncloser := name
	for !slices.ContainsFunc(owners, func(owner string) bool { return dns.IsSubDomain(closestEncloser, owner) }) {
		_, closestEncloser, _ = strings.Cut(closestEncloser, ".")
	}
	source := name
	if closestEncloser != name {
		source = "*." + closestEncloser
	}
	for _, rr := range z.records {
		if h := rr.Header(); h.Name == source && (h.Rrtype == kind || h.Rrtype == dns.TypeCNAME) {
			answer := dns.Copy(rr)
			answer.Header().Name = name
			answers = append(answers, answer)
		}
	}
	return answers
}

func TestWhichNamesATXTRecordHides(t *testing.T) {
	const wildcard = "* A 192.0.2.1"
	for _, c := range []struct {
		name, host, want string
		cloudflare       bool
		zone             []string
	}{
		{"no wildcard", "shop.", "[]", false, nil},
		{"a wildcard", "shop.", "[shop.home.test]", false, []string{wildcard}},
		{"only IPv6", "shop.", "[shop.home.test]", false, []string{"* AAAA 2001:db8::1"}},
		{"an alias", "shop.", "[shop.home.test]", false, []string{"* CNAME edge.test."}},
		{"the zone itself", "", "[]", false, []string{wildcard}},
		{"its own record", "shop.", "[]", false, []string{wildcard, "shop A 192.0.2.1"}},
		{"copies of the wildcard", "shop.", "[]", false, []string{wildcard, "shop A 192.0.2.1", "*.shop A 192.0.2.1"}},
		{"only a wildcard below", "apps.", "[]", false, []string{wildcard, "*.apps A 192.0.2.1"}},
		{"a deeper name", "shop.eu.", "[eu.home.test shop.eu.home.test]", false, []string{wildcard}},
		{"a deeper wildcard", "shop.eu.", "[shop.eu.home.test]", false, []string{"*.eu A 192.0.2.1"}},
		{"without an address", "shop.eu.", "[]", false, []string{wildcard, "eu A 192.0.2.1"}},
		{"a server that ignores names", "shop.", "[]", false, []string{wildcard, "*.* A 192.0.2.1"}},
		{"standard servers", "shop.", "[]", true, []string{wildcard, "@ NS ada.ns.cloudflare.com."}},
		{"advanced servers", "shop.", "[shop.home.test]", true, []string{wildcard, "@ NS blue.foundationdns.com."}},
	} {
		zone := acmestate.Zone{Nameservers: []string{startStrictZone(t, nil, c.zone...).address}}
		if c.cloudflare {
			zone.Cloudflare = &acmestate.Cloudflare{}
		}
		client := dns01.New(acmestate.DNS{Zones: map[string]acmestate.Zone{"home.test": zone}})
		record := dns01.Record{Zone: "home.test", Name: "_acme-challenge." + c.host + "home.test"}
		hidden, err := client.Wildcards().HiddenBy(t.Context(), record)
		if err != nil || fmt.Sprint(hidden) != c.want {
			t.Errorf("%s: got %v, %v; want %s", c.name, hidden, err, c.want)
		}
	}
}

// newWildcardFixture has a zone in which only *.home.test has an address. The primary server keeps every TXT record, so
// that a test sees all that were ever written.
func newWildcardFixture(t *testing.T) (*fixture, *strictZone) {
	f := newFixture(t, acmetest.Options{})
	f.configure()
	f.ca.Names.RefuseRemoving.Store(true)
	zone := startStrictZone(t, f.ca.Names, "* A 192.0.2.1")
	settings := f.ca.Names.Settings("home.test", "{home.test: {wildcard-namespaces: [default]}}")
	nameservers := func(address string) string { return fmt.Sprintf("nameservers: [%q]", address) }
	text := strings.Replace(string(settings.Data["dns.yaml"]), nameservers(f.ca.Names.Address), nameservers(zone.address), 1)
	settings.Data["dns.yaml"] = []byte(text)
	f.c.Put(settings)
	return f, zone
}

func (z *strictZone) wantAddresses(t *testing.T, hosts ...string) {
	t.Helper()
	for _, host := range hosts {
		if len(z.lookup(host+".", dns.TypeA)) == 0 {
			t.Errorf("%s has no address, with TXT records at %v", host, z.txt.TXT())
		}
	}
}

func TestAHostOfAWildcardRecordKeepsItsAddress(t *testing.T) {
	f, zone := newWildcardFixture(t)
	f.c.Create(site("hosts", "shop.home.test", "shop.eu.home.test"), site("wild", "*.home.test"))
	f.lead(t.Context())
	f.awaitCertificate("hosts", "shop.home.test", "shop.eu.home.test")
	f.awaitCertificate("wild", "any.home.test")
	zone.wantAddresses(t, "shop.home.test", "a.shop.home.test", "shop.eu.home.test", "blog.eu.home.test", "any.home.test")
}

func TestTheAdviceForAHiddenHostWorks(t *testing.T) {
	f, zone := newWildcardFixture(t)
	f.c.Create(site("private", "unknown.eu.home.test"), site("wild", "*.apps.home.test"))
	f.lead(t.Context())
	advice := map[string]string{
		"private": "eu.home.test, *.eu.home.test, unknown.eu.home.test, *.unknown.eu.home.test.",
		"wild":    "apps.home.test, *.apps.home.test.",
	}
	for name, want := range advice {
		if message := f.awaitReason(name, reasonHidesHost); !strings.Contains(message, "these names: "+want) {
			t.Errorf("%s: the message is %q", name, message)
		}
		for record := range strings.SplitSeq(strings.TrimSuffix(want, "."), ", ") {
			zone.add(t, record+". A 192.0.2.1")
		}
	}
	retried := site("private", "unknown.eu.home.test")
	retried.Annotations = map[string]string{retryAnnotation: "1"}
	f.c.Put(retried)
	f.awaitCertificate("private", "unknown.eu.home.test")
	f.awaitCertificate("wild", "a.apps.home.test")
	zone.wantAddresses(t, "unknown.eu.home.test", "blog.eu.home.test", "apps.home.test", "a.apps.home.test")
}

func TestAPrivateHostIsRenewedBeforeItExpires(t *testing.T) {
	const host = "unknown.home.test"
	for name, c := range map[string]struct {
		left    time.Duration
		renewed bool
	}{"early": {20 * 24 * time.Hour, false}, "late": {8 * 24 * time.Hour, true}} {
		t.Run(name, func(t *testing.T) {
			f, _ := newWildcardFixture(t)
			old := agedSecret(t, f, host, c.left)
			f.c.Create(old, site("private", host))
			f.lead(t.Context())
			if c.renewed {
				f.await("the renewal", func() bool {
					return !slices.Equal(controllertest.Get[*corev1.Secret](f.c, "private").Data["tls.crt"], old.Data["tls.crt"])
				})
				f.awaitCertificate("private", host)
				return
			}
			f.await("a second failure", func() bool { return f.record("private").Failure.Refusals > 1 })
			message := f.awaitReason("private", reasonHidesHost)
			if !strings.Contains(message, "uses DNS-01 anyway from") || len(f.ca.Names.TXT()) > 0 {
				t.Errorf("the message is %q, and the TXT records are %v", message, f.ca.Names.TXT())
			}
		})
	}
}

// agedSecret returns the Secret "private" as Holt wrote it, with a certificate of 90 days that expires after left.
func agedSecret(t *testing.T, f *fixture, host string, left time.Duration) *corev1.Secret {
	keyPEM, err := newKey()
	testkit.Must(t, err)
	key, err := parseKey(keyPEM)
	testkit.Must(t, err)
	end := time.Now().Add(left)
	template := &x509.Certificate{DNSNames: []string{host}, NotBefore: end.AddDate(0, 0, -90), NotAfter: end}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	testkit.Must(t, err)
	chain := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	name := fsm.Key{Resource: "secrets", Namespace: "default", Name: "private"}
	return tlsSecret(name, nil, chain, keyPEM, string(f.ca.Settings().Data["directory"]))
}
