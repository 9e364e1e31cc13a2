package ingresstest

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

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// New builds the Ingress NAME or NAMESPACE/NAME from lines of these forms:
//
//	Prefix HOST/PATH SERVICE    also Exact and ImplementationSpecific; the host may be empty, and the port is 80
//	host HOST                   a rule without paths
//	default SERVICE
//	tls SECRET HOST...
//	class NAME
//	ANNOTATION: VALUE           of ingress-nginx, unless it has a prefix
func New(name string, lines ...string) *networkingv1.Ingress {
	in := &networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceDefault, Name: name}}
	if namespace, name, ok := strings.Cut(name, "/"); ok {
		in.Namespace = namespace
		in.Name = name
	}
	backend := func(service string) *networkingv1.IngressBackend {
		return &networkingv1.IngressBackend{Service: &networkingv1.IngressServiceBackend{Name: service, Port: networkingv1.ServiceBackendPort{Number: 80}}}
	}
	for _, line := range lines {
		switch words := strings.Fields(line); words[0] {
		case "default":
			in.Spec.DefaultBackend = backend(words[1])
		case "tls":
			in.Spec.TLS = append(in.Spec.TLS, networkingv1.IngressTLS{SecretName: words[1], Hosts: words[2:]})
		case "host":
			in.Spec.Rules = append(in.Spec.Rules, networkingv1.IngressRule{Host: words[1]})
		case "class":
			in.Spec.IngressClassName = &words[1]
		case "Prefix", "Exact", "ImplementationSpecific":
			host, path, _ := strings.Cut(words[1], "/")
			rule := networkingv1.IngressRule{Host: host}
			rule.HTTP = &networkingv1.HTTPIngressRuleValue{Paths: []networkingv1.HTTPIngressPath{
				{Path: "/" + path, PathType: (*networkingv1.PathType)(&words[0]), Backend: *backend(words[2])}}}
			in.Spec.Rules = append(in.Spec.Rules, rule)
		default:
			key, value, _ := strings.Cut(line, ": ")
			if !strings.Contains(key, "/") {
				key = "nginx.ingress.kubernetes.io/" + key
			}
			metav1.SetMetaDataAnnotation(&in.ObjectMeta, key, value)
		}
	}
	return in
}

// Certificate returns a Secret of the namespace default. Its certificate lasts a day and is its own CA. The first host
// is the common name.
func Certificate(t testing.TB, name string, hosts ...string) *corev1.Secret {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: hosts[0]}, DNSNames: hosts,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour)}
	certDER, certErr := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	keyDER, keyErr := x509.MarshalPKCS8PrivateKey(key)
	if err := errors.Join(certErr, keyErr); err != nil {
		t.Fatal(err)
	}
	cert := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certDER})
	return &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceDefault, Name: name}, Type: corev1.SecretTypeTLS,
		Data: map[string][]byte{corev1.TLSCertKey: cert, "ca.crt": cert,
			corev1.TLSPrivateKeyKey: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})}}
}
