package acme

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	acmez "github.com/mholt/acmez/v3/acme"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/acmestate"
)

const day = 24 * time.Hour

var (
	epoch        = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	testSecret   = fsm.Key{Resource: "secrets", Namespace: "default", Name: "tls"}
	testSettings = acmestate.Settings{Directory: "https://ca.test"}
)

// issuedSecret holds a certificate for a.test and b.test that is valid for 90 days from the epoch.
func issuedSecret(t *testing.T) *corev1.Secret {
	text, keyErr := newKey()
	key, parseErr := parseKey(text)
	template := &x509.Certificate{DNSNames: []string{"a.test", "b.test"}, NotBefore: epoch, NotAfter: epoch.Add(90 * day)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err := errors.Join(keyErr, parseErr, err); err != nil {
		t.Fatal(err)
	}
	return tlsSecret(testSecret, nil, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), text, testSettings.Directory)
}

func TestWhenToOrder(t *testing.T) {
	type state struct {
		hosts  []string
		secret *corev1.Secret
		record acmestate.Record
	}
	for name, c := range map[string]struct {
		days   time.Duration
		change func(*state)
		want   string
	}{
		"fresh":        {59, func(*state) {}, "[] Issued"},
		"a third left": {60, func(*state) {}, "[a.test b.test] Issued"},
		"expired":      {91, func(*state) {}, "[a.test b.test] Ordering"},
		"fewer hosts":  {1, func(s *state) { s.hosts = s.hosts[:1] }, "[] Issued"},
		"another host": {1, func(s *state) { s.hosts[1] = "c.test" }, "[a.test c.test] Ordering"},
		"another CA":   {1, func(s *state) { s.secret.Annotations[directoryAnnotation] = "https://staging.test" }, "[a.test b.test] Issued"},
		"damaged key":  {1, func(s *state) { s.secret.Data["tls.key"] = nil }, "[a.test b.test] Ordering"},
		"the user's":   {91, func(s *state) { s.secret.Annotations = nil }, "[] "},
		"replaced":     {91, func(s *state) { s.secret.Data = issuedSecret(t).Data }, "[] "},
		"copied":       {91, func(s *state) { s.secret.Namespace = "other" }, "[] "},
		"cert-manager": {91, func(s *state) { s.secret.Annotations["cert-manager.io/certificate-name"] = "c" }, "[] "},
		"failing host": {60, func(s *state) {
			s.hosts[1] = "c.test"
			s.record.Failure.Refusals = 9
		}, "[a.test] Ordering"},
		"old host fails": {85, func(s *state) { s.record.Failure.Hosts = []string{"b.test"} }, "[a.test b.test] Issued"},
		"until the end":  {86, func(s *state) { s.record.Failure.Hosts = []string{"b.test"} }, "[a.test] Issued"},
		"all hosts fail": {86, func(s *state) { s.record.Failure.Hosts = s.hosts }, "[a.test b.test] Issued"},
		"only stored":    {1, func(s *state) { s.record.Order.Key = string(s.secret.Data["tls.key"]) }, "[] Issued"},
	} {
		s := state{hosts: []string{"a.test", "b.test"}, secret: issuedSecret(t)}
		c.change(&s)
		key := fsm.Key{Resource: "secrets", Namespace: s.secret.Namespace, Name: s.secret.Name}
		d := plan(&wanted{secret: key, hosts: s.hosts}, &fsm.Object{Key: key, Value: s.secret}, s.record, testSettings, epoch.Add(c.days*day))
		if got := fmt.Sprint(d.order, " ", d.record.Condition.Reason); got != c.want || d.record.Order.Key != "" {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// TestOrdersInADay counts the orders of a Secret that never appears, while its site is deleted and created again.
func TestOrdersInADay(t *testing.T) {
	for name, outcome := range map[string]func(*attempt, time.Time){
		"validation fails": func(a *attempt, now time.Time) { a.noteFailure(lostOrder{obstacle{"ValidationFailed", "no"}}, now) },
		"Secret is deleted": func(a *attempt, now time.Time) {
			a.record.Order.Hosts = a.hosts
			noteIssued(&a.record, a.wanted, testSettings.Directory, now)
		},
	} {
		a := &attempt{issuer: &issuer{settings: testSettings}, wanted: &wanted{secret: testSecret, hosts: []string{"a.test"}}}
		var orders []time.Duration
		for now := epoch; now.Before(epoch.Add(day)) && len(orders) < 100; {
			d := plan(a.wanted, nil, plan(nil, nil, a.record, testSettings, now).record, testSettings, now)
			a.record = d.record
			a.hosts = d.order
			if d.order == nil {
				now = d.again
				continue
			}
			orders = append(orders, now.Sub(epoch))
			outcome(a, now)
		}
		if len(orders) != 10 || orders[5] < time.Hour {
			t.Errorf("%s: orders at %v, want 10, and at most 5 in the first hour", name, orders)
		}
		if d := plan(nil, nil, a.record, testSettings, epoch.Add(2*day)); d.record.Secret != "" {
			t.Errorf("%s: the record stays after its site has gone", name)
		}
	}
}

func TestADeletedSecretLeavesLetsEncryptACertificate(t *testing.T) {
	s := acmestate.Settings{Directory: acmestate.LetsEncrypt}
	w := &wanted{secret: testSecret, hosts: []string{"a.test"}}
	var r acmestate.Record
	var orders []time.Duration
	now := epoch
	for len(orders) < 6 {
		d := plan(w, nil, plan(nil, nil, r, s, now).record, s, now)
		r = d.record
		if d.order == nil {
			now = d.again
			continue
		}
		orders = append(orders, now.Sub(epoch).Truncate(time.Hour))
		r.Order.Hosts = d.order
		noteIssued(&r, w, s.Directory, now)
	}
	if want := []time.Duration{0, 0, 0, 0, 34 * time.Hour, 68 * time.Hour}; !slices.Equal(orders, want) {
		t.Errorf("orders at %v, want %v", orders, want)
	}
	w.retry = "1"
	if plan(w, nil, r, s, now.Add(time.Minute)).order == nil {
		t.Error("the annotation does not end the wait")
	}
}

func TestWhichHostsAreAtFault(t *testing.T) {
	a := &attempt{issuer: &issuer{}, wanted: &wanted{hosts: []string{"a", "b", "c"}}}
	for _, step := range []struct {
		ordered string
		err     error
		want    string
	}{
		{"a b c", hostError{host: "a"}, "[a]"},
		{"b c", acmez.Problem{Subproblems: []acmez.Subproblem{{Identifier: acmez.Identifier{Value: "b"}}}}, "[a b]"},
		{"c", errors.New("the CA is down"), "[a b]"},
		{"a b c", hostError{host: "c"}, "[c]"},
	} {
		a.hosts = strings.Fields(step.ordered)
		a.noteFailure(step.err, epoch)
		if fmt.Sprint(a.record.Failure.Hosts) != step.want {
			t.Errorf("%+v: got %v", step, a.record.Failure.Hosts)
		}
	}
}

func TestRetryEndsOnlyHoltsOwnBackoff(t *testing.T) {
	w := &wanted{hosts: []string{"a.test"}}
	r := acmestate.Record{Failure: acmestate.Failure{At: epoch, Refusals: 9, Input: inputHash(w, testSettings),
		Subject: subjectHash(testSettings.Directory, w.hosts)}}
	pause := func() time.Duration { return nextAttempt(r, w.hosts, w, testSettings).Sub(epoch) }
	got := []time.Duration{pause()}
	w.retry = "1"
	got = append(got, pause())
	r.Failure.RetryAfter = epoch.Add(day)
	got = append(got, pause())
	want := []time.Duration{6 * time.Hour, changedDelay, day}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestRetryAfterHeader(t *testing.T) {
	for header, want := range map[string]time.Time{"": {}, "soon": {}, "-1": {}, "60": epoch.Add(time.Minute),
		"99999999999999999999": epoch.Add(maxRetryAfter), "Wed, 02 Jan 2030 00:00:00 GMT": epoch.Add(day)} {
		if got := parseRetryAfter(header, epoch); !got.Equal(want) {
			t.Errorf("%q: got %v, want %v", header, got, want)
		}
	}
}

func TestWhichHostsAreWanted(t *testing.T) {
	cluster := controllertest.New(t)
	cluster.Put(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "leaving", DeletionTimestamp: &metav1.Time{Time: epoch}}})
	var managed kinds.CustomObject
	decodeErr := managed.UnmarshalJSON([]byte(`{"apiVersion":"cert-manager.io/v1","kind":"Certificate","metadata":{"name":"c","namespace":"default"},"spec":{"secretName":"managed"}}`))
	raw, encodeErr := new(kinds.Kind).Encode(&managed)
	results, err := cluster.Propose(t.Context(), []fsm.Op{{Verb: fsm.Create, Resource: certManagerCertificates, Namespace: "default", Name: "c", Raw: raw}})
	if err := errors.Join(decodeErr, encodeErr, err); err != nil || results[0].Err != nil {
		t.Fatal(err, results)
	}
	v := cluster.Store.View()
	other := acmestate.Source{List: func(fsm.View) ([]acmestate.Request, []acmestate.Claim) {
		return nil, []acmestate.Claim{{Namespace: "other", Host: "old.test"}, {Namespace: "other", Host: "*.zone.test"},
			{Namespace: "other", Host: "a.test", Since: epoch.Add(day)}, {Namespace: "other", Host: "*.one.test", SingleLabel: true}}
	}}
	type request = acmestate.Request
	adding := func(host string) func(*request) { return func(r *request) { r.Hosts = append(r.Hosts, host) } }
	annotating := func(key, value string) func(*request) {
		return func(r *request) { r.Owner.Value.SetAnnotations(map[string]string{key: value}) }
	}
	for name, c := range map[string]struct {
		change func(*request)
		want   string
	}{
		"twice":          {adding("a.test"), "[a.test] 2 "},
		"wildcard":       {adding("*.a.test"), "[a.test] 2 Wildcard"},
		"older site":     {adding("old.test"), "[a.test] 2 HostClaimed"},
		"older wildcard": {adding("x.y.zone.test"), "[a.test] 2 HostClaimed"},
		"one label":      {adding("x.one.test"), "[a.test] 2 HostClaimed"},
		"two labels":     {adding("x.y.one.test"), "[a.test x.y.one.test] 2 "},
		"shared":         {adding("shared.test"), "[a.test shared.test] 2 "},
		"no host":        {func(r *request) { r.Hosts = nil }, "[] 2 NoHost"},
		"only HTTPS":     {func(r *request) { r.Ports = []uint16{443} }, "[a.test] 1 "},
		"other ports":    {func(r *request) { r.Ports = nil }, "[] 2 NoChallengePort"},
		"reserved name": {func(r *request) {
			r.Owner.Namespace = "kube-system"
			r.Secret = "holt-acme"
		}, "[] 2 InvalidSecretName"},
		"issuer":            {annotating("cert-manager.io/issuer", "ca"), ""},
		"cluster issuer":    {annotating("cert-manager.io/cluster-issuer", "ca"), ""},
		"default issuer":    {annotating("kubernetes.io/tls-acme", "true"), ""},
		"no default issuer": {annotating("kubernetes.io/tls-acme", "false"), "[a.test] 2 "},
		"Certificate":       {func(r *request) { r.Secret = "managed" }, ""},
		"terminating":       {func(r *request) { r.Owner.Namespace = "leaving" }, ""},
		"opted out":         {annotating("holt.dev/acme", "false"), ""},
	} {
		r := request{Owner: &fsm.Object{Key: fsm.Key{Namespace: "default"}, Value: site("a")}, Secret: "tls",
			Hosts: []string{"a.test"}, Ports: []uint16{80, 443}}
		c.change(&r)
		own := acmestate.Source{Arbitrated: true, List: func(fsm.View) ([]request, []acmestate.Claim) {
			claims := []acmestate.Claim{{Namespace: "sharing", Host: "shared.test"}, {Namespace: "another", Host: "*.test"}}
			for _, host := range r.Hosts {
				claims = append(claims, acmestate.Claim{Namespace: "default", Host: host, Since: epoch})
			}
			return []request{r}, claims
		}}
		got := ""
		for _, w := range listWanted(v, []acmestate.Source{own, other}, testSettings) {
			got = fmt.Sprintf("%v %d %s", w.hosts, len(w.challenges), w.excluded.reason)
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
