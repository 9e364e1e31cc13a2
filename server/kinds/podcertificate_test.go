package kinds_test

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"strings"
	"testing"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// wantError checks that the errors contain the text, or that there are no errors if the text is empty.
func wantError(t *testing.T, errs field.ErrorList, want string) {
	t.Helper()
	if (len(errs) == 0) != (want == "") || !strings.Contains(fmt.Sprint(errs), want) {
		t.Errorf("got %v, want %q", errs, want)
	}
}

func trueCondition(kind string) []metav1.Condition {
	return []metav1.Condition{{Type: kind, Status: metav1.ConditionTrue, Reason: "Test", LastTransitionTime: metav1.Unix(1, 0)}}
}

func TestPodCertificateRequests(t *testing.T) {
	type request = certificatesv1.PodCertificateRequest
	k := find(t, "podcertificaterequests.certificates.k8s.io")
	pending := create(t, k, `{spec: {signerName: example.com/s, podName: p, podUID: a, serviceAccountName: s, serviceAccountUID: b, nodeName: w, nodeUID: c}}`).(*request)
	start := time.Unix(1_900_000_000, 0)
	after := func(d time.Duration) *metav1.Time { return &metav1.Time{Time: start.Add(d)} }
	chain := pemOf(t, "CERTIFICATE", func(key *ecdsa.PrivateKey) (_ []byte, err error) {
		if pending.Spec.StubPKCS10Request, err = x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key); err != nil {
			return nil, err
		}
		leaf := &x509.Certificate{NotBefore: start, NotAfter: start.Add(2 * time.Hour)}
		return x509.CreateCertificate(rand.Reader, leaf, leaf, key.Public(), key)
	})
	for want, change := range map[string]func(*request){
		"":                  func(*request) {},
		"spec.nodeUID":      func(r *request) { r.Spec.NodeUID = "" },
		"valid PKCS#10":     func(r *request) { r.Spec.StubPKCS10Request = nil },
		"invalid signature": func(r *request) { r.Spec.StubPKCS10Request[len(r.Spec.StubPKCS10Request)-1]++ },
		"[3600, 86400]": func(r *request) {
			r.Spec.SignerName = "kubernetes.io/s"
			*r.Spec.MaxExpirationSeconds = 86401
		},
	} {
		r := pending.DeepCopy()
		change(r)
		wantError(t, k.ValidateCreate(r), want)
	}
	for want, change := range map[string]func(stored, body *request){
		"":                     func(_, _ *request) {},
		"requested public key": func(_, b *request) { b.Status.CertificateChain = string(anchor(t, false)) },
		"at least one":         func(_, b *request) { b.Status.CertificateChain = "" },
		"status.notAfter":      func(_, b *request) { b.Status.NotAfter = nil },
		"10 minutes before":    func(_, b *request) { b.Status.BeginRefreshAt = b.Status.NotAfter },
		"must be <= spec":      func(s, _ *request) { *s.Spec.MaxExpirationSeconds = 3600 },
		"must be empty":        func(_, b *request) { b.Status.Conditions = trueCondition("Denied") },
		"immutable after":      func(s, _ *request) { s.Status.Conditions = trueCondition("Denied") },
		"immutable unless":     func(_, b *request) { b.Status.Conditions = nil },
	} {
		stored := pending.DeepCopy()
		body := &request{Status: certificatesv1.PodCertificateRequestStatus{Conditions: trueCondition("Issued"),
			CertificateChain: string(chain), NotBefore: after(0), BeginRefreshAt: after(time.Hour), NotAfter: after(2 * time.Hour)}}
		change(stored, body)
		wantError(t, k.Subresources["status"].Update(stored, body), want)
	}
}

func TestCertificateProjections(t *testing.T) {
	const certificate = `podCertificate: {signerName: example.com/s, keyType: ED25519, `
	k := find(t, "pods")
	for source, want := range map[string]string{
		certificate + `keyPath: k}`:                              "",
		certificate + `}`:                                        "specify at least one",
		certificate + `keyPath: ../k}`:                           "must not contain '..'",
		certificate + `keyPath: k, certificateChainPath: k}`:     "duplicate paths",
		certificate + `keyPath: k, maxExpirationSeconds: 1}`:     "must be >= 3600",
		`clusterTrustBundle: {path: p, name: "example.com:s:a"}`: "",
		`clusterTrustBundle: {path: p, name: "../b:a"}`:          "not a valid",
		`clusterTrustBundle: {path: p}`:                          "either name or signerName",
	} {
		wantError(t, k.Validate(create(t, k, `{spec: {containers: [{name: c, image: i}], volumes: [{name: v, projected: {sources: [{`+source+`}]}}]}}`)), want)
	}
}
