package membership_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/cluster/membership"
)

func TestRenewExpired(t *testing.T) {
	w := newWorld(t)
	address := netip.MustParseAddr("192.0.2.9")
	yearsAgo := time.Now().AddDate(-2, 0, 0)
	machine := pki.NewMachineID(w.fingerprint)
	subject := func(name, machine string) pki.Subject {
		s := membership.AgentSubject(name, address)
		s.Groups = append(s.Groups, pki.MachinePrefix+machine)
		return s
	}
	w.register(t, "n1", machine)
	w.register(t, "revoked", machine)
	w.register(t, "restored", pki.NewMachineID("another cluster"))
	revocation := auth.RevocationKey("system:node:revoked")
	w.put(t, &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: revocation.Namespace, Name: revocation.Name}})
	for name, at := range map[string]string{"released": "192.0.2.9", "reused": "192.0.2.10"} {
		w.put(t, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name},
			Status: corev1.NodeStatus{Addresses: []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: at}}}})
	}
	expired := func(s pki.Subject) pki.Identity { return w.issue(t, s, yearsAgo) }
	foreign := newWorld(t).issue(t, subject("n1", machine), yearsAgo)
	foreign.AuthorityPEM = w.authority.CertPEM
	requested := subject("n1", machine)
	requested.DNS = nil
	requested.IPs = nil

	for name, c := range map[string]struct {
		id        pki.Identity
		rejection string
	}{
		"expired":                   {expired(subject("n1", machine)), ""},
		"not valid yet":             {w.issue(t, subject("n1", machine), time.Now().AddDate(1, 0, 0)), ""},
		"no ID, the Node's address": {expired(membership.AgentSubject("released", address)), ""},
		"no ID, another address":    {expired(membership.AgentSubject("reused", address)), "belongs to another machine"},
		"no ID, but the Node has":   {expired(membership.AgentSubject("n1", address)), "belongs to another machine"},
		"another machine":           {expired(subject("n1", pki.NewMachineID(w.fingerprint))), "belongs to another machine"},
		"another cluster's Node":    {expired(subject("restored", machine)), "belongs to another machine"},
		"a deleted Node":            {expired(subject("gone", machine)), "no Node named gone"},
		"a revoked name":            {expired(subject("revoked", machine)), "is revoked"},
		"another CA":                {foreign, "not from this cluster"},
		"a signing request's node":  {expired(requested), "only an agent"},
		"a server":                  {expired(membership.ServerSubject("n1", address, address)), "only an agent"},
		"an administrator":          {expired(pki.Subject{User: "admin", Groups: []string{auth.AdminGroup}}), "only an agent"},
	} {
		csr, key, err := pki.NewRequest()
		testkit.Must(t, err)
		cert, err := join.RenewExpired(t.Context(), []string{w.server.URL}, c.id, csr)
		if c.rejection != "" {
			if !errors.Is(err, join.ErrRefused) || !strings.Contains(err.Error(), c.rejection) {
				t.Errorf("%s: got %v, want %q", name, err, c.rejection)
			}
			lostItsName := c.rejection == "is revoked" || c.rejection == "belongs to another machine"
			if advice := join.AdviceAfter(err); strings.Contains(advice, "tls directory") != lostItsName {
				t.Errorf("%s: the advice is: %s", name, advice)
			}
			continue
		}
		testkit.Must(t, err)
		renewed := pki.NewIdentity(pki.Pair{CertPEM: cert, KeyPEM: key}, c.id.Trust())
		if parse(t, renewed).Subject.String() != parse(t, c.id).Subject.String() || join.Address(renewed) != address {
			t.Errorf("%s: renewed for %s at %s", name, parse(t, renewed).Subject, join.Address(renewed))
		}
		if _, err := w.renew(t, renewed, csr, ""); err != nil {
			t.Errorf("%s: the new certificate does not work: %v", name, err)
		}
	}
}

func TestRenewExpiredNeedsTheKeyAndTheNewestState(t *testing.T) {
	w := newWorld(t)
	own, _, err := w.join(w.agent, "n1", "192.0.2.9")
	testkit.Must(t, err)
	w.register(t, "n1", pki.MachineID(parse(t, own)))
	csr, otherKey, err := pki.NewRequest()
	testkit.Must(t, err)
	otherCSR, _, err := pki.NewRequest()
	testkit.Must(t, err)
	prove := func(key, csr []byte) *pki.Proof {
		proof, err := pki.Pair{CertPEM: own.CertPEM, KeyPEM: key}.Prove(csr)
		testkit.Must(t, err)
		return proof
	}
	for name, c := range map[string]struct {
		proof *pki.Proof
		code  int
	}{
		"the right proof":              {prove(own.KeyPEM, csr), http.StatusOK},
		"no proof":                     {nil, http.StatusBadRequest},
		"another key":                  {prove(otherKey, csr), http.StatusForbidden},
		"the proof of another request": {prove(own.KeyPEM, otherCSR), http.StatusForbidden},
	} {
		body, err := json.Marshal(join.Request{Renew: true, CSR: csr, Proof: c.proof})
		testkit.Must(t, err)
		out := httptest.NewRecorder()
		w.handler.Join(out, httptest.NewRequest(http.MethodPost, join.PathJoin, bytes.NewReader(body)))
		if out.Code != c.code || strings.Contains(out.Body.String(), "gossip") {
			t.Errorf("%s: %d %s", name, out.Code, out.Body)
		}
	}
	w.mu.Lock()
	w.err = errors.New("no leader")
	w.mu.Unlock()
	if _, err := join.RenewExpired(t.Context(), []string{w.server.URL}, own, csr); err == nil || errors.Is(err, join.ErrRefused) {
		t.Errorf("without a leader: got %v, want an error that is retried", err)
	}
}

func TestATokenIsOwnOnlyIfOneServerKnowsBothCAs(t *testing.T) {
	own := newWorld(t)
	other := newWorld(t)
	id := own.issue(t, pki.Subject{User: "n1"}, time.Now())
	servers := []string{other.server.URL, own.server.URL}
	if !join.IsOwnToken(t.Context(), servers, id, own.agent) {
		t.Error("the cluster's token was rejected")
	}
	if join.IsOwnToken(t.Context(), servers, id, other.agent) {
		t.Error("another cluster's token was accepted")
	}
}
