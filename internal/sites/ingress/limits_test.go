package ingress

import (
	"fmt"
	"strings"
	"testing"
	"unsafe"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/internal/sites/ingress/ingresstest"
)

func TestAliasesAreBounded(t *testing.T) {
	names := "server-alias:"
	for i := range 300 {
		names += fmt.Sprintf(" a%d.example.com", i)
	}
	in := ingresstest.New("web", "Prefix example.com/ web", names)
	r := new(Translator).Translate([]*networkingv1.Ingress{in}, noObjects)
	if len(r.HTTPS.Hosts) != 101 || len(r.Problems[in]) != 1 {
		t.Errorf("%d hosts, problems %v", len(r.HTTPS.Hosts), r.Problems[in])
	}
}

func TestCertificatesOfAHostAreBounded(t *testing.T) {
	in := ingresstest.New("web", "Prefix example.com/ web")
	for i := range 1000 {
		in.Spec.TLS = append(in.Spec.TLS, networkingv1.IngressTLS{SecretName: fmt.Sprint("s", i)})
	}
	if r := new(Translator).Translate([]*networkingv1.Ingress{in}, noObjects); len(r.HTTPS.Hosts[0].Certificates) != 64 || len(r.Problems[in]) != 1 {
		t.Errorf("%d certificates, problems %v", len(r.HTTPS.Hosts[0].Certificates), r.Problems[in])
	}
}

func TestIngressesShareTheirCAs(t *testing.T) {
	var translator Translator
	var all []*networkingv1.Ingress
	var r *Result
	for i := range 3 {
		all = append(all, ingresstest.New(fmt.Sprint(i), fmt.Sprintf("Prefix h%d/ web", i), "auth-tls-secret: ca"))
		r = translator.Translate(all, Lookup{CAs: func(_, _ string) string { return strings.Repeat("x", 1<<20) }})
	}
	if unsafe.StringData(r.Named[0].ClientAuth.CAs) != unsafe.StringData(r.Named[2].ClientAuth.CAs) {
		t.Error("each Ingress has its own copy")
	}
}
