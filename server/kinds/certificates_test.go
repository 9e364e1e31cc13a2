package kinds_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"math/big"
	"strings"
	"testing"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
)

func pemOf(t *testing.T, kind string, make func(*ecdsa.PrivateKey) ([]byte, error)) []byte {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := make(key)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

func anchor(t *testing.T, authority bool) []byte {
	t.Helper()
	return pemOf(t, "CERTIFICATE", func(key *ecdsa.PrivateKey) ([]byte, error) {
		template := &x509.Certificate{SerialNumber: big.NewInt(1), IsCA: authority, BasicConstraintsValid: true}
		return x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	})
}

func TestSigningRequests(t *testing.T) {
	const name = "certificatesigningrequests.certificates.k8s.io"
	asked := base64.StdEncoding.EncodeToString(pemOf(t, "CERTIFICATE REQUEST", func(key *ecdsa.PrivateKey) ([]byte, error) {
		return x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{CommonName: "web"}}, key)
	}))
	judge(t, []judged{
		{"request", name, `{spec: {request: ` + asked + `, usages: [client auth], signerName: kubernetes.io/kube-apiserver-client, expirationSeconds: 600}}`, nil},
		{"empty", name, `{spec: {}}`, []string{"spec.request: Invalid value: null: PEM block type must be CERTIFICATE REQUEST", "spec.usages: Required value", "spec.signerName: Required value"}},
		{"wrong", name, `{spec: {request: ` + asked + `, usages: [fly, signing, signing], signerName: a, expirationSeconds: 599}}`,
			[]string{`spec.usages[0]: Unsupported value: "fly": supported values: "any", "cert sign", "client auth", "code signing", "content commitment", "crl sign", "data encipherment", "decipher only", "digital signature", "email protection", "encipher only", "ipsec end system", "ipsec tunnel", "ipsec user", "key agreement", "key encipherment", "microsoft sgc", "netscape sgc", "ocsp signing", "s/mime", "server auth", "signing", "timestamping"`,
				`spec.usages[2]: Duplicate value: "signing"`,
				`spec.signerName: Invalid value: "a": must be a fully qualified domain and path of the form 'example.com/signer-name'`,
				"spec.expirationSeconds: Invalid value: 599: may not specify a duration less than 600 seconds (10 minutes)"}},
		{"signer", name, `{spec: {request: ` + asked + `, usages: [signing], signerName: A/b_c}}`,
			[]string{`spec.signerName: Invalid value: "A": validating label "A": ` + notLabel,
				`spec.signerName: Invalid value: "A": should be a domain with at least two segments separated by dots`,
				`spec.signerName: Invalid value: "b_c": validating label "b_c": ` + notSubdomain}},
	})
	show(t, []shown{
		{"pending", name, `{spec: {signerName: a.b/c, username: ann, expirationSeconds: 3600}}`, []any{"<unknown>", "a.b/c", "ann", "60m", "Pending"}},
		{"issued", name, `{status: {certificate: eA==, conditions: [{type: Approved}]}}`, []any{"<unknown>", "<none>", "", "<none>", "Approved,Issued"}},
		{"denied", name, `{status: {conditions: [{type: Approved}, {type: Denied}, {type: Failed}]}}`, []any{"<unknown>", "<none>", "", "<none>", "Denied,Failed"}},
	})
	k := find(t, name)
	created := create(t, k, `{spec: {request: `+asked+`, username: root, uid: x, groups: [g], extra: {a: [b]}, usages: [signing], signerName: a.b/c}, status: {conditions: [{type: Approved, status: "True"}]}}`).(*certificatesv1.CertificateSigningRequest)
	if s := created.Spec; s.Username+s.UID != "" || s.Groups != nil || s.Extra != nil || len(created.Status.Conditions) > 0 {
		t.Errorf("%+v", created)
	}
	updated, errs := update(t, k, created, `{metadata: {labels: {a: b}}, spec: {signerName: c.d/e}}`)
	sameProblems(t, errs)
	if got := updated.(*certificatesv1.CertificateSigningRequest); got.Spec.SignerName != "a.b/c" || got.Labels["a"] != "b" {
		t.Errorf("%+v", got)
	}
	if k.Fields(created)["spec.signerName"] != "a.b/c" {
		t.Error(k.Fields(created))
	}
}

func TestApprovalAndIssuing(t *testing.T) {
	k := find(t, "certificatesigningrequests.certificates.k8s.io")
	r := k.New().(*certificatesv1.CertificateSigningRequest)
	take := func(sub string, conditions []certificatesv1.CertificateSigningRequestCondition, certificate []byte) []string {
		var errs []string
		body := &certificatesv1.CertificateSigningRequest{Status: certificatesv1.CertificateSigningRequestStatus{Conditions: conditions, Certificate: certificate}}
		before := r.DeepCopy()
		for _, err := range k.Subresources[sub].Update(r, body) {
			errs = append(errs, err.Error())
		}
		if len(errs) > 0 {
			r = before
		}
		return errs
	}
	is := func(kind certificatesv1.RequestConditionType, reason string) certificatesv1.CertificateSigningRequestCondition {
		return certificatesv1.CertificateSigningRequestCondition{Type: kind, Status: corev1.ConditionTrue, Reason: reason}
	}
	list := func(all ...certificatesv1.CertificateSigningRequestCondition) []certificatesv1.CertificateSigningRequestCondition {
		return all
	}
	approved := is(certificatesv1.CertificateApproved, "ann")
	denied := is(certificatesv1.CertificateDenied, "bob")
	failed := is(certificatesv1.CertificateFailed, "")
	cert := anchor(t, false)
	sameProblems(t, take("status", list(approved), nil), `status.conditions: Forbidden: updates may not add a condition of type "Approved"`)
	sameProblems(t, take("approval", list(approved, denied), nil), `status.conditions: Invalid value: "Denied": Approved and Denied conditions are mutually exclusive`)
	sameProblems(t, take("approval", list(certificatesv1.CertificateSigningRequestCondition{Type: "Approved", Status: "False"}, certificatesv1.CertificateSigningRequestCondition{}), nil),
		`status.conditions[0].status: Unsupported value: "False": supported values: "True"`, "status.conditions[1].type: Required value", "status.conditions[1].status: Required value")
	sameProblems(t, take("approval", list(approved), cert))
	if len(r.Status.Certificate) > 0 {
		t.Error("approval set the certificate")
	}
	sameProblems(t, take("approval", nil, nil), `status.conditions: Forbidden: updates may not remove a condition of type "Approved"`)
	sameProblems(t, take("status", list(approved), []byte("x")), `status.certificate: Invalid value: "<certificate data>": must contain at least one CERTIFICATE PEM block`)
	sameProblems(t, take("status", list(is(certificatesv1.CertificateApproved, "eve"), failed), cert))
	if r.Status.Conditions[0].Reason != "ann" || len(r.Status.Conditions) != 2 {
		t.Errorf("the signer changed the approval: %+v", r.Status.Conditions)
	}
	sameProblems(t, take("status", list(approved, failed), anchor(t, false)), "status.certificate: Forbidden: updates may not modify existing certificate content")
}

func TestTrustBundles(t *testing.T) {
	const name = "clustertrustbundles.certificates.k8s.io"
	indent := func(data []byte) string { return strings.ReplaceAll("\n"+string(data), "\n", "\n    ") }
	bundle := func(name, signer string, anchors ...[]byte) string {
		text := ""
		for _, a := range anchors {
			text += string(a)
		}
		return "metadata: {name: '" + name + "'}\nspec:\n  signerName: '" + signer + "'\n  trustBundle: |" + indent([]byte(text)) + "\n"
	}
	good := anchor(t, true)
	judge(t, []judged{
		{"bundle", name, bundle("a", "", good, anchor(t, true)), nil},
		{"signed", name, bundle("example.com:web:a", "example.com/web", good), nil},
		{"of nobody", name, bundle("example.com:web:a", "", good), []string{`metadata.name: Invalid value: "example.com:web:a": ClusterTrustBundle without signer name must not have ":" in its name`}},
		{"of another", name, bundle("a", "example.com/web", good), []string{`metadata.name: Invalid value: "a": ClusterTrustBundle for signerName example.com/web must be named with prefix example.com:web:`}},
		{"empty", name, bundle("a", ""), []string{`spec.trustBundle: Invalid value: "<value omitted>": at least one trust anchor must be provided`}},
		{"wrong", name, bundle("a", "", good, anchor(t, false), good, pem.EncodeToMemory(&pem.Block{Type: "KEY"}), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte{1}})),
			[]string{`spec.trustBundle: Invalid value: "<value omitted>": entry 1 does not have the CA bit set`,
				`spec.trustBundle: Invalid value: "<value omitted>": duplicate trust anchor (indices [0 2])`,
				`spec.trustBundle: Invalid value: "<value omitted>": entry 3 has bad block type: KEY`,
				`spec.trustBundle: Invalid value: "<value omitted>": entry 4 does not parse as X.509`}},
	})
	judgeChanges(t, []changed{
		{"unchanged", name, bundle("a", ""), bundle("a", ""), nil}, // what is stored is not judged again
		{"signer", name, bundle("a", ""), bundle("example.com:web:a", "example.com/web"), []string{`spec.signerName: Invalid value: "example.com/web": field is immutable`}},
	})
	show(t, []shown{{"bundle", name, `{}`, []any{"<none>"}}})
}
