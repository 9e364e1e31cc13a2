package membership_test

import (
	"crypto/x509"
	"errors"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/cluster/membership"
)

func parse(t *testing.T, id pki.Identity) *x509.Certificate {
	t.Helper()
	cert, err := pki.ParseCertificate(id.CertPEM)
	testkit.Must(t, err)
	return cert
}

func (w *world) issue(t *testing.T, s pki.Subject, when time.Time) pki.Identity {
	t.Helper()
	pair, err := w.authority.Issue(s, when)
	testkit.Must(t, err)
	return pki.Identity{Pair: pair, AuthorityPEM: w.authority.CertPEM}
}

// register stores the Node as an agent does. machine is empty for an agent of a release.
func (w *world) register(t *testing.T, name, machine string) {
	w.put(t, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{pki.MachineAnnotation: machine}},
		Status: corev1.NodeStatus{NodeInfo: corev1.NodeSystemInfo{KubeletVersion: "v1"}}})
}

func TestANameStaysWithItsMachine(t *testing.T) {
	w := newWorld(t)
	early, _, err := w.join(w.agent, "n1", "192.0.2.66") // it never registers
	testkit.Must(t, err)
	own, _, err := w.join(w.agent, "n1", "192.0.2.9")
	testkit.Must(t, err)
	machine := pki.MachineID(parse(t, own))
	w.register(t, "n1", machine)
	w.register(t, "released", "")
	w.register(t, "restored", pki.NewMachineID("another cluster"))
	w.put(t, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "prepared"}})

	address := netip.MustParseAddr("192.0.2.9")
	yearsAgo := time.Now().AddDate(-2, 0, 0)
	subject := membership.AgentSubject("n1", address)
	subject.Groups = append(subject.Groups, pki.MachinePrefix+machine)
	expired := w.issue(t, subject, yearsAgo)
	released := w.issue(t, membership.AgentSubject("released", address), yearsAgo)
	requested := w.issue(t, pki.Subject{User: "system:node:released", Groups: []string{auth.NodesGroup}}, time.Now())
	foreign := newWorld(t).issue(t, subject, time.Now())
	for name, c := range map[string]struct {
		node    string
		earlier *pki.Pair
		joins   bool
	}{
		"only a token":                           {"n1", nil, false},
		"only a token, for a node of a release":  {"released", nil, false},
		"the old key":                            {"n1", &own.Pair, true},
		"the key of an expired certificate":      {"n1", &expired.Pair, true},
		"the old key of a release":               {"released", &released.Pair, true},
		"the certificate without its key":        {"n1", &pki.Pair{CertPEM: own.CertPEM, KeyPEM: early.KeyPEM}, false},
		"the key of a machine that came earlier": {"n1", &early.Pair, false},
		"the key of another node":                {"released", &own.Pair, false},
		"the key of a signing request":           {"released", &requested.Pair, false},
		"the key of another cluster":             {"n1", &foreign.Pair, false},
		"a Node of another cluster's backup":     {"restored", nil, true},
		"a Node that an administrator made":      {"prepared", nil, true},
	} {
		id, _, err := join.Join(t.Context(), []string{w.server.URL},
			join.Applicant{Token: w.agent, Name: c.node, Address: address.String(), Earlier: c.earlier})
		switch {
		case c.joins && err == nil:
			if err := auth.Refusal(w.View(), w.fingerprint, parse(t, id)); err != nil {
				t.Errorf("%s: the new certificate is refused: %v", name, err)
			}
		case c.joins, !errors.Is(err, join.ErrRefused), !strings.Contains(err.Error(), "kubectl delete node "+c.node):
			t.Errorf("%s: %v", name, err)
		}
	}
	if auth.Refusal(w.View(), w.fingerprint, parse(t, early)) == nil {
		t.Error("the certificate of the machine that came earlier is still valid")
	}
}

func TestAnotherNodesAddressIsRefused(t *testing.T) {
	w := newWorld(t)
	w.put(t, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "down"},
		Status: corev1.NodeStatus{Addresses: []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: "192.0.2.11"}}}})
	if _, _, err := w.join(w.agent, "n1", "192.0.2.11"); !errors.Is(err, join.ErrRefused) ||
		!strings.Contains(err.Error(), "kubectl delete node down") {
		t.Error(err)
	}
}

func TestOnlyAJoinedAgentGetsTheGossipKey(t *testing.T) {
	w := newWorld(t)
	agent, _, err := w.join(w.agent, "n1", "192.0.2.9")
	testkit.Must(t, err)
	requested := w.issue(t, pki.Subject{User: "system:node:n1", Groups: []string{auth.NodesGroup}}, time.Now())
	for id, want := range map[*pki.Identity]int{&agent: 1, &requested: 0} {
		config, err := id.ClientTLS()
		testkit.Must(t, err)
		c, err := client.New([]string{w.server.URL}, config, "test")
		testkit.Must(t, err)
		var keys join.Keys
		err = c.Do(t.Context(), client.Request{Method: http.MethodGet, Path: join.PathKeys}, &keys)
		c.Close()
		if len(keys.Gossip) != want {
			t.Errorf("%v got %d keys, %v", parse(t, *id).Subject, len(keys.Gossip), err)
		}
	}
}

func TestAServersExternalAddressIsRejected(t *testing.T) {
	w := newWorld(t)
	w.put(t, &discoveryv1.EndpointSlice{AddressType: discoveryv1.AddressTypeIPv4, ObjectMeta: metav1.ObjectMeta{
		Namespace: metav1.NamespaceDefault, Name: "kubernetes", Annotations: map[string]string{nodenet.ServersAnnotation: "10.0.0.2=198.51.100.2"}}})
	if _, _, err := w.join(w.agent, "n1", "198.51.100.2"); !errors.Is(err, join.ErrRefused) {
		t.Errorf("got %v, so the agent could pose as that server to kubectl", err)
	}
}
