package signing_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"strings"
	"testing"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/pki"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/signing"
)

const (
	clients = certificatesv1.KubeAPIServerClientSignerName
	nodes   = certificatesv1.KubeAPIServerClientKubeletSignerName
	serving = certificatesv1.KubeletServingSignerName
)

func request(t *testing.T, name, signer string, asked x509.CertificateRequest, usages ...certificatesv1.KeyUsage) *certificatesv1.CertificateSigningRequest {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P384(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &asked, key)
	if err != nil {
		t.Fatal(err)
	}
	return &certificatesv1.CertificateSigningRequest{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: certificatesv1.CertificateSigningRequestSpec{SignerName: signer, Usages: usages,
			Request: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der})},
	}
}

// decide approves or denies a request, as the approval subresource does.
func decide(t *testing.T, c *ct.Cluster, name string, kind certificatesv1.RequestConditionType) {
	t.Helper()
	r := ct.Get[*certificatesv1.CertificateSigningRequest](c, name)
	body := r.DeepCopy()
	body.Status.Conditions = append(body.Status.Conditions, certificatesv1.CertificateSigningRequestCondition{
		Type: kind, Status: corev1.ConditionTrue, LastUpdateTime: metav1.NewTime(c.Now)})
	k := c.Kinds.Of(r)
	if errs := k.Subresources["approval"].Update(r, body); len(errs) > 0 {
		t.Fatal(errs)
	}
	raw, err := k.Encode(r)
	if err != nil {
		t.Fatal(err)
	}
	key := k.Key("", name)
	results, err := c.Propose(t.Context(), []fsm.Op{{Verb: fsm.Update, Resource: key.Resource, Name: name, Raw: raw}})
	if err = errors.Join(err, results[0].Err); err != nil {
		t.Fatal(err)
	}
}

func web(groups ...string) x509.CertificateRequest {
	return x509.CertificateRequest{Subject: pkix.Name{CommonName: "web", Organization: groups}}
}

func node(edit func(*x509.CertificateRequest)) x509.CertificateRequest {
	r := x509.CertificateRequest{Subject: pkix.Name{CommonName: "system:node:n1", Organization: []string{"system:nodes"}}}
	if edit != nil {
		edit(&r)
	}
	return r
}

func TestSigning(t *testing.T) {
	const (
		sign     = certificatesv1.UsageDigitalSignature
		encipher = certificatesv1.UsageKeyEncipherment
		client   = certificatesv1.UsageClientAuth
		serve    = certificatesv1.UsageServerAuth
	)
	hour := int32(3600)
	minute := int32(600)
	short := func(r *certificatesv1.CertificateSigningRequest, seconds *int32) *certificatesv1.CertificateSigningRequest {
		r.Spec.ExpirationSeconds = seconds
		return r
	}
	c := ct.New(t)
	c.Now = time.Now().Truncate(time.Second)
	authority, err := pki.NewAuthority(c.Now)
	if err != nil {
		t.Fatal(err)
	}
	loop := c.Loop(signing.New(func(_ fsm.View, template *x509.Certificate, public any) ([]byte, error) {
		return authority.SignTemplate(template, public)
	}))
	dns := func(r *x509.CertificateRequest) { r.DNSNames = []string{"n1"} }
	for name, test := range map[string]struct {
		request *certificatesv1.CertificateSigningRequest
		fails   string
		lasts   time.Duration
	}{
		"client":          {request: request(t, "client", clients, web("team"), client, sign), lasts: 365 * 24 * time.Hour},
		"client-hour":     {request: short(request(t, "client-hour", clients, web(), client), &hour), lasts: time.Hour + 5*time.Minute},
		"client-minutes":  {request: short(request(t, "client-minutes", clients, web(), client), &minute), lasts: 15 * time.Minute},
		"client-serves":   {request: request(t, "client-serves", clients, web(), client, serve), fails: "invalid usage for the certificate: server auth"},
		"client-nothing":  {request: request(t, "client-nothing", clients, web(), sign), fails: "missing required usage for the certificate: client auth"},
		"node":            {request: request(t, "node", nodes, node(nil), client, sign, encipher), lasts: 365 * 24 * time.Hour},
		"node-unsigned":   {request: request(t, "node-unsigned", nodes, node(nil), client), fails: "missing required usage for the certificate: digital signature"},
		"node-nameless":   {request: request(t, "node-nameless", nodes, web("system:nodes"), client, sign), fails: "subject common name is not system:node:NAME"},
		"node-groupless":  {request: request(t, "node-groupless", nodes, web(), client, sign), fails: "subject organization is not system:nodes"},
		"node-dns":        {request: request(t, "node-dns", nodes, node(dns), client, sign), fails: "DNS subjectAltNames are not allowed"},
		"serving":         {request: request(t, "serving", serving, node(dns), serve, sign), lasts: 365 * 24 * time.Hour},
		"serving-nowhere": {request: request(t, "serving-nowhere", serving, node(nil), serve, sign), fails: "DNS or IP subjectAltName is required"},
		"serving-mail": {request: request(t, "serving-mail", serving, node(func(r *x509.CertificateRequest) {
			dns(r)
			r.EmailAddresses = []string{"a@b.example"}
		}), serve, sign), fails: "email subjectAltNames are not allowed"},
		"somebody's": {request: request(t, "somebodys", "example.com/a", web(), client)},
	} {
		t.Run(name, func(t *testing.T) {
			name := test.request.Name
			c.Create(test.request)
			c.Settle(nil, loop)
			if r := ct.Get[*certificatesv1.CertificateSigningRequest](c, name); len(r.Status.Certificate) > 0 {
				t.Fatal("signed before it was approved")
			}
			decide(t, c, name, certificatesv1.CertificateApproved)
			c.Settle(nil, loop)
			r := ct.Get[*certificatesv1.CertificateSigningRequest](c, name)
			if test.fails != "" {
				if last := r.Status.Conditions[len(r.Status.Conditions)-1]; last.Type != certificatesv1.CertificateFailed || last.Message != test.fails {
					t.Errorf("%+v", r.Status)
				}
				return
			}
			if test.lasts == 0 {
				if len(r.Status.Certificate) > 0 || len(r.Status.Conditions) != 1 {
					t.Errorf("%+v", r.Status)
				}
				return
			}
			verify(t, authority, r, test.lasts)
		})
	}
}

// verify checks that a certificate is of the authority, for who asked, and for as long as it was asked for.
func verify(t *testing.T, authority *pki.Authority, r *certificatesv1.CertificateSigningRequest, lasts time.Duration) {
	t.Helper()
	cert, err := pki.ParseCertificate(r.Status.Certificate)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority.CertPEM)
	if _, err := cert.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}); err != nil {
		t.Error(err)
	}
	if got := cert.NotAfter.Sub(cert.NotBefore); got != lasts || cert.IsCA {
		t.Errorf("valid for %s, want %s", got, lasts)
	}
	if want := strings.HasPrefix(r.Name, "serving"); want != (cert.ExtKeyUsage[0] == x509.ExtKeyUsageServerAuth) {
		t.Errorf("usages %v", cert.ExtKeyUsage)
	}
}

func TestRequestsGo(t *testing.T) {
	c := ct.New(t)
	c.Now = time.Now().Truncate(time.Second)
	loop := c.Loop(signing.New(func(fsm.View, *x509.Certificate, any) ([]byte, error) { return nil, errors.New("no authority") }))
	for name, usage := range map[string]certificatesv1.KeyUsage{
		"waiting": certificatesv1.UsageClientAuth, "unsigned": certificatesv1.UsageClientAuth,
		"denied": certificatesv1.UsageClientAuth, "failed": certificatesv1.UsageServerAuth,
	} {
		c.Create(request(t, name, clients, web(), usage))
	}
	decide(t, c, "unsigned", certificatesv1.CertificateApproved)
	decide(t, c, "denied", certificatesv1.CertificateDenied)
	decide(t, c, "failed", certificatesv1.CertificateApproved)
	left := func(want int) {
		t.Helper()
		c.Settle(nil, loop)
		if n := len(ct.List[*certificatesv1.CertificateSigningRequest](c)); n != want {
			t.Fatalf("%d requests are left, want %d", n, want)
		}
	}
	left(4)
	if next := loop.Next(); next.Sub(c.Now) > time.Minute {
		t.Errorf("what could not be signed is tried again only at %s", next)
	}
	c.Now = c.Now.Add(59 * time.Minute)
	left(4)
	c.Now = c.Now.Add(2 * time.Minute)
	left(2)
	c.Now = c.Now.Add(24 * time.Hour)
	left(0)
}
