package server_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net/http"
	"testing"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	flowcontrolv1 "k8s.io/api/flowcontrol/v1"
	networkingv1 "k8s.io/api/networking/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/server"
)

// An approved request yields a certificate that authenticates the user it names.
func TestApprovedRequestsAreSigned(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	run(t, c)
	cl := api(t, c)
	ctx := t.Context()
	requests := certificatesv1.SchemeGroupVersion.WithResource("certificatesigningrequests")
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{CommonName: "ann"}}, key)
	if err != nil {
		t.Fatal(err)
	}
	r := &certificatesv1.CertificateSigningRequest{ObjectMeta: metav1.ObjectMeta{Name: "ann"}, Spec: certificatesv1.CertificateSigningRequestSpec{
		SignerName: certificatesv1.KubeAPIServerClientSignerName, Usages: []certificatesv1.KeyUsage{certificatesv1.UsageClientAuth},
		Request: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}),
	}}
	if err := cl.Create(ctx, requests, r); err != nil {
		t.Fatal(err)
	}
	if r.Spec.Username != "admin" || len(r.Spec.Groups) == 0 {
		t.Errorf("the requester is %q of %v", r.Spec.Username, r.Spec.Groups)
	}
	r.Status.Conditions = []certificatesv1.CertificateSigningRequestCondition{{Type: certificatesv1.CertificateApproved, Status: corev1.ConditionTrue, Reason: "Test"}}
	if err := cl.Update(ctx, requests, r, "approval"); err != nil {
		t.Fatal(err)
	}
	if got := r.Status.Conditions[0]; got.LastUpdateTime.IsZero() || got.LastTransitionTime.IsZero() {
		t.Errorf("approved: %+v", got)
	}
	eventually(t, func() bool {
		return cl.Get(ctx, requests, "", "ann", r) == nil && len(r.Status.Certificate) > 0
	})
	block, _ := pem.Decode(r.Status.Certificate)
	if code := visit(t, c, tls.Certificate{Certificate: [][]byte{block.Bytes}, PrivateKey: key}); code != http.StatusOK {
		t.Errorf("with the certificate: %d", code)
	}
	if code := visit(t, c); code == http.StatusOK {
		t.Error("discovery is open to everybody")
	}
}

// visit asks for the groups of the API, which every authenticated user may see.
func visit(t *testing.T, c server.Config, certs ...tls.Certificate) int {
	t.Helper()
	transport := &http.Transport{TLSClientConfig: &tls.Config{Certificates: certs, InsecureSkipVerify: true}}
	defer transport.CloseIdleConnections()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, fmt.Sprintf("https://%s:%d/apis", c.Bind, c.Port), nil)
	if err != nil {
		t.Fatal(err)
	}
	res, err := transport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	res.Body.Close()
	return res.StatusCode
}

// A new cluster has Kubernetes' default objects as soon as its server is ready.
func TestFirstObjects(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	run(t, c)
	cl := api(t, c)
	ctx := t.Context()
	ranges := networkingv1.SchemeGroupVersion.WithResource("servicecidrs")
	for _, want := range []struct {
		gvr  schema.GroupVersionResource
		name string
		obj  client.Object
	}{
		{schedulingv1.SchemeGroupVersion.WithResource("priorityclasses"), "system-node-critical", &schedulingv1.PriorityClass{}},
		{flowcontrolv1.SchemeGroupVersion.WithResource("flowschemas"), "exempt", &flowcontrolv1.FlowSchema{}},
		{flowcontrolv1.SchemeGroupVersion.WithResource("prioritylevelconfigurations"), "workload-low", &flowcontrolv1.PriorityLevelConfiguration{}},
	} {
		if err := cl.Get(ctx, want.gvr, "", want.name, want.obj); err != nil {
			t.Error(err)
		}
	}
	var cidr networkingv1.ServiceCIDR
	if err := cl.Get(ctx, ranges, "", "kubernetes", &cidr); err != nil {
		t.Fatal(err)
	}
	if len(cidr.Spec.CIDRs) != 1 || cidr.Spec.CIDRs[0] != c.ServiceCIDR.String() || len(cidr.Status.Conditions) != 1 || cidr.Status.Conditions[0].Type != "Ready" {
		t.Errorf("%+v", cidr)
	}
}
