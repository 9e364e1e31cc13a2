package acme

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/testkit/acmetest"
	"github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/objects/acmestate"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

// newDNSFixture lets the leader write in home.test. The CA finds no address for the names that begin with "unknown".
func newDNSFixture(t *testing.T) *fixture {
	f := newFixture(t, acmetest.Options{})
	f.configure()
	f.c.Put(f.ca.Names.Settings("home.test", "{home.test: {wildcard-namespaces: [default]}, elsewhere.test: {namespaces: ['*']}}"))
	return f
}

// awaitClean waits until the DNS has only the given TXT records, and the leader lists none.
func (f *fixture) awaitClean(names ...string) {
	f.t.Helper()
	f.await("the removal of the records", func() bool {
		listed := (&txtRecords{secrets: secrets{view: f.c.Store.View}}).read().Data
		return len(listed) == 0 && slices.Equal(f.ca.Names.TXT(), names)
	})
}

func TestWildcardsAndHostsWithoutAnAddress(t *testing.T) {
	f := newDNSFixture(t)
	f.ca.Names.Add(t, `_acme-challenge.home.test. TXT "of another client"`)
	f.ca.Names.Add(t, "_acme-challenge.unknown.elsewhere.test. CNAME between.test.")
	f.ca.Names.Add(t, "between.test. CNAME proofs.home.test.")
	f.c.Create(site("wild", "*.home.test", "home.test", "www.home.test"), site("mixed", "unknown.elsewhere.test", "public.test"))
	f.lead(t.Context())
	if names := f.awaitCertificate("wild", "home.test", "any.home.test").DNSNames; len(names) != 2 {
		t.Errorf("the certificate has the names %v", names)
	}
	f.awaitCertificate("mixed", "unknown.elsewhere.test", "public.test")
	f.wantOrders(2, 2)
	f.awaitClean("_acme-challenge.home.test.")
	for _, name := range []string{acmestate.DNSName, txtSecret} {
		if sitefeed.Secret(f.c.Store.View(), "kube-system", name) != nil {
			t.Errorf("a site can send the Secret %s to nodes", name)
		}
	}
}

func TestTheCAWaitsForTheNameServer(t *testing.T) {
	f := newDNSFixture(t)
	f.ca.Names.Hide.Store(true)
	f.c.Create(site("a", "*.home.test"), site("gone", "gone.home.test"))
	f.lead(t.Context())
	f.await("repeated questions", func() bool { return f.ca.Names.Hidden.Load() > 4 && len(f.ca.Names.TXT()) == 2 })
	if got := f.ca.Counts(); got.Validations > 0 {
		t.Errorf("the CA has seen %+v", got)
	}
	f.c.Delete(site("gone"))
	f.await("the removal of the deleted site's record", func() bool { return slices.Equal(f.ca.Names.TXT(), []string{"_acme-challenge.home.test."}) })
	f.ca.Names.Hide.Store(false)
	f.awaitCertificate("a", "x.home.test")
	f.wantOrders(2, 1)
	f.awaitClean()
}

func TestTheNextLeaderKeepsAndRemovesRecords(t *testing.T) {
	f := newDNSFixture(t)
	f.c.Create(site("a", "*.home.test"))
	f.ca.Names.RefuseRemoving.Store(true)
	term, depose := context.WithCancel(t.Context())
	f.ca.Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
		if strings.HasPrefix(r.URL.Path, acmetest.PathChallenge) {
			depose()
		}
		return false
	})
	stop := f.lead(term)
	f.await("the challenge", func() bool { return term.Err() != nil })
	stop()
	if !(&txtRecords{secrets: secrets{f.c.Store.View, f.c.Writer}}).clean(t.Context(), slog.New(slog.DiscardHandler)) {
		t.Error("a new leader removes the record of an open order")
	}
	stop = f.lead(t.Context())
	f.awaitCertificate("a", "x.home.test")
	f.await("a refused removal", func() bool { return f.ca.Names.Refused.Load() > 0 })
	stop()
	f.ca.Names.RefuseRemoving.Store(false)
	f.c.Delete(f.ca.Settings())
	f.lead(t.Context())
	f.awaitClean()
	f.wantOrders(1, 1)
}

func TestFailuresOfDNS01(t *testing.T) {
	f := newDNSFixture(t)
	good := f.ca.Names.Settings("home.test", "{home.test: {namespaces: [default]}, elsewhere.test: {namespaces: [default]}}")
	wrong := good.DeepCopy()
	wrong.Data["dns.yaml"] = bytes.Replace(wrong.Data["dns.yaml"], []byte(acmetest.KeySecret), []byte("d3Jvbmcg"), 1)
	f.c.Put(wrong)
	f.c.Create(site("a", "a.home.test"), site("b", "b.elsewhere.test"))
	f.lead(t.Context())
	if message := f.awaitReason("a", "DNSUpdateFailed"); !strings.Contains(message, "BADSIG: check key-name") {
		t.Errorf("the message is %q", message)
	}
	if message := f.awaitReason("b", "DNSLookupFailed"); !strings.Contains(message, "_acme-challenge.b.elsewhere.test is not in any configured zone") {
		t.Errorf("the message is %q", message)
	}
	f.c.Delete(site("b"))

	// The CA fails while the record is in the DNS. Its Retry-After keeps the next attempt away.
	f.ca.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if !strings.HasPrefix(r.URL.Path, acmetest.PathChallenge) {
			return false
		}
		w.Header().Set("Retry-After", "7200")
		acmetest.Problem(w, http.StatusTooManyRequests, "rateLimited")
		return true
	})
	f.c.Put(good)
	f.awaitReason("a", "RateLimited")
	f.awaitClean()
}

func TestWhichNamespacesGetADomain(t *testing.T) {
	c := controllertest.New(t)
	c.Put(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: metav1.NamespaceSystem}})
	settings := new(acmetest.NameServer)
	settings.Address = "127.0.0.1"
	c.Put(settings.Settings("home.test", "{home.test: {namespaces: [shop], wildcard-namespaces: [edge]}, lab.home.test: {namespaces: ['*']}}"))
	for request, want := range map[string]string{
		"shop a.home.test":      "map[a.home.test:true] ",
		"shop home.test":        "map[home.test:true] ",
		"shop *.home.test":      "map[] DomainNotAllowed",
		"edge *.a.home.test":    "map[*.a.home.test:true] ",
		"edge *.lab.home.test":  "map[] DomainNotAllowed",
		"other a.home.test":     "map[] DomainNotAllowed",
		"other a.lab.home.test": "map[a.lab.home.test:true] ",
		"edge *.test":           "map[] Wildcard",
		"shop myhome.test":      "map[] NoChallengePort",
		"shop taken.home.test":  "map[] HostClaimed",
	} {
		namespace, host, _ := strings.Cut(request, " ")
		source := acmestate.Source{List: func(fsm.View) ([]acmestate.Request, []acmestate.Claim) {
			owner := &fsm.Object{Key: fsm.Key{Namespace: namespace}, Value: site("a")}
			return []acmestate.Request{{Owner: owner, Secret: "tls", Hosts: []string{host}}}, []acmestate.Claim{{Namespace: "old", Host: "taken.home.test"}}
		}}
		w := listWanted(c.Store.View(), []acmestate.Source{source}, testSettings)[acmestate.RecordKey(namespace, "tls")]
		if got := fmt.Sprint(w.byDNS, " ", w.excluded.reason); got != want || len(w.hosts) != len(w.byDNS) {
			t.Errorf("%s: got %q and the hosts %v, want %q", request, got, w.hosts, want)
		}
	}
}
