package volume_test

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"testing"
	"testing/synctest"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
)

// signer holds trust bundles and the latest request.
type signer struct {
	bundles  []certificatesv1.ClusterTrustBundle
	request  *certificatesv1.PodCertificateRequest
	requests int
}

func (s *signer) TrustBundles(context.Context, fields.Selector, labels.Selector) ([]certificatesv1.ClusterTrustBundle, error) {
	return s.bundles, nil
}

func (s *signer) RequestCertificate(_ context.Context, _ *corev1.Pod, _ *corev1.PodCertificateProjection, stub []byte) (string, error) {
	s.requests++
	s.request = &certificatesv1.PodCertificateRequest{Spec: certificatesv1.PodCertificateRequestSpec{StubPKCS10Request: stub}}
	return "r", nil
}

func (s *signer) CertificateRequest(_ context.Context, _, name string) (*certificatesv1.PodCertificateRequest, error) {
	if s.request == nil {
		return nil, apierrors.NewNotFound(certificatesv1.Resource("podcertificaterequests"), name)
	}
	return s.request, nil
}

func certificatePEM(der string) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte(der)}))
}

// issue signs the request for two hours, with a renewal after one.
func (s *signer) issue(t *testing.T) {
	t.Helper()
	stub, err := x509.ParseCertificateRequest(s.request.Spec.StubPKCS10Request)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, stub.PublicKey,
		ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	if err != nil {
		t.Fatal(err)
	}
	s.request.Status = certificatesv1.PodCertificateRequestStatus{Conditions: []metav1.Condition{{Type: "Issued"}},
		CertificateChain: certificatePEM(string(der)),
		BeginRefreshAt:   &metav1.Time{Time: time.Now().Add(time.Hour)}, NotAfter: &metav1.Time{Time: time.Now().Add(2 * time.Hour)}}
}

func TestPodCertificatesAreIssuedAndRenewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, projected(corev1.VolumeProjection{PodCertificate: &corev1.PodCertificateProjection{
			KeyType: "ECDSAP256", KeyPath: "key", CertificateChainPath: "chain", CredentialBundlePath: "both"}}))
		key := func(requests int) string {
			t.Helper()
			f.make()
			files := f.files()
			_, err := tls.X509KeyPair([]byte(files["chain"]), []byte(files["key"]))
			if err != nil || files["both"] != files["key"]+files["chain"] || f.signer.requests != requests {
				t.Fatalf("%v, %d requests, files %q", err, f.signer.requests, files)
			}
			return files["key"]
		}
		f.fails("waiting for the signer")
		f.signer.request.Status.Conditions = []metav1.Condition{{Type: "Denied", Reason: "Policy"}}
		f.fails("is Denied: Policy")
		f.signer.request = nil
		f.fails("not found")
		f.fails("waiting for the signer")
		f.signer.issue(t)
		first := key(2)
		time.Sleep(time.Hour)
		if key(3) != first {
			t.Error("the key changed before its certificate was issued")
		}
		f.signer.issue(t)
		time.Sleep(time.Minute)
		if key(3) == first {
			t.Error("the key was not renewed")
		}
		time.Sleep(2 * time.Hour)
		f.fails("waiting for the signer")
	})
}

func TestTrustBundlesAreMerged(t *testing.T) {
	want := &corev1.ClusterTrustBundleProjection{Path: "ca", SignerName: new("example.com/s")}
	f := newFixture(t, projected(corev1.VolumeProjection{ClusterTrustBundle: want}, corev1.VolumeProjection{}))
	a := certificatePEM("a")
	b := certificatePEM("b")
	for _, text := range []string{b + "a comment\n" + a, b} {
		f.signer.bundles = append(f.signer.bundles, certificatesv1.ClusterTrustBundle{Spec: certificatesv1.ClusterTrustBundleSpec{TrustBundle: text}})
	}
	f.fails("no ClusterTrustBundle matches")
	want.Optional = new(true)
	for _, content := range []string{"", a + b} {
		f.make()
		if got, found := f.files()["ca"]; !found || got != content {
			t.Errorf("got %q, want %q", got, content)
		}
		want.LabelSelector = &metav1.LabelSelector{}
	}
}
