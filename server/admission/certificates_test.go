package admission_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"strings"
	"testing"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/kinds"
)

// signers lets users do what is listed, as "user verb name".
type signers []string

func (s signers) Authorize(_ context.Context, a auth.Attributes) (bool, string) {
	for _, rule := range s {
		if rule == a.User.Name+" "+a.Verb+" "+a.Name && a.Resource == "signers" && a.Group == "certificates.k8s.io" {
			return true, ""
		}
	}
	return false, ""
}

func requestFor(t *testing.T, signer string, groups ...string) *certificatesv1.CertificateSigningRequest {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{CommonName: "web", Organization: groups}}, key)
	if err != nil {
		t.Fatal(err)
	}
	return &certificatesv1.CertificateSigningRequest{Spec: certificatesv1.CertificateSigningRequestSpec{
		SignerName: signer, Request: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der})}}
}

func TestCertificates(t *testing.T) {
	now := time.Unix(1_900_000_000, 5)
	step := admission.Certificates(signers{"ann approve example.com/web", "ann sign example.com/*", "ann attest example.com/web"}, func() time.Time { return now })
	run := func(user, sub string, object, old fsm.Value, resource string) error {
		a := &admission.Attributes{User: auth.User{Name: user, UID: "7", Groups: []string{"g"}, Extra: map[string][]string{"k": {"v"}}},
			Kind: kinds.Builtin().ByStore(resource), Subresource: sub, Object: object, Operation: admission.Create}
		if old != nil {
			a.Old = old
			a.Operation = admission.Update
		}
		return step(t.Context(), a)
	}
	const (
		requests = "certificatesigningrequests.certificates.k8s.io"
		bundles  = "clustertrustbundles.certificates.k8s.io"
	)
	refused := func(err error, want string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	r := requestFor(t, "example.com/web")
	if err := run("bob", "", r, nil, requests); err != nil {
		t.Fatal(err)
	}
	if r.Spec.Username != "bob" || r.Spec.UID != "7" || len(r.Spec.Groups) != 1 || r.Spec.Extra["k"][0] != "v" {
		t.Errorf("the requester is %+v", r.Spec)
	}
	for _, group := range []string{"system:masters", "system:holt:servers"} {
		refused(run("bob", "", requestFor(t, certificatesv1.KubeAPIServerClientSignerName, group), nil, requests), group+" group is not allowed")
	}
	approved := r.DeepCopy()
	approved.Status.Conditions = []certificatesv1.CertificateSigningRequestCondition{{Type: certificatesv1.CertificateApproved, Status: corev1.ConditionTrue}}
	refused(run("bob", "approval", approved.DeepCopy(), r, requests), "not permitted to approve")
	if err := run("ann", "approval", approved, r, requests); err != nil {
		t.Fatal(err)
	}
	c := approved.Status.Conditions[0]
	if !c.LastUpdateTime.Equal(&c.LastTransitionTime) || c.LastUpdateTime.Unix() != now.Unix() {
		t.Errorf("%+v", c)
	}
	signed := approved.DeepCopy()
	signed.Status.Certificate = []byte("x")
	refused(run("bob", "status", signed, approved, requests), "not permitted to sign")
	for user, next := range map[string]*certificatesv1.CertificateSigningRequest{"ann": signed, "bob": approved} { // bob changes nothing
		if err := run(user, "status", next, approved, requests); err != nil {
			t.Error(user, err)
		}
	}
	bundle := &certificatesv1.ClusterTrustBundle{Spec: certificatesv1.ClusterTrustBundleSpec{SignerName: "example.com/web"}}
	refused(run("bob", "", bundle, nil, bundles), "not permitted to attest")
	if err := run("ann", "", bundle, nil, bundles); err != nil {
		t.Error(err)
	}
	if err := run("bob", "", bundle, bundle, bundles); err != nil {
		t.Error(err)
	}
	if err := run("bob", "", &certificatesv1.ClusterTrustBundle{}, nil, bundles); err != nil {
		t.Error(err)
	}
}
