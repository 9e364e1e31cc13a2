package overview

import (
	"crypto/x509"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/internal/sites/routing"
	"github.com/holt-project/holt/server/objects/acmestate"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

// expiryWarning is how long before its expiry a certificate gets a warning. A short-lived certificate gets it only in the
// last quarter of its lifetime.
const expiryWarning = 21 * 24 * time.Hour

// cause describes what is wrong with a certificate.
type cause struct {
	reason, command string
	// stuck says that waiting will probably not help.
	stuck bool
	// ordering says that the first certificate is being ordered.
	ordering bool
}

func (c cause) severity() holtapi.Severity {
	if c.stuck {
		return holtapi.SeverityError
	}
	return holtapi.SeverityWarning
}

// CertificateSecrets returns the TLS Secrets of sites, sorted. Some may be missing.
func CertificateSecrets(in Input) []fsm.Key {
	keys := map[fsm.Key]bool{}
	add := func(namespace, name string) {
		keys[fsm.Key{Resource: "secrets", Namespace: namespace, Name: name}] = true
	}
	for _, source := range in.Sites {
		source.Select(in.View, func(k fsm.Key, use feed.Use) {
			if s := sitefeed.Secret(in.View, k.Namespace, k.Name); use&feed.Certificate != 0 && s != nil && s.Type == corev1.SecretTypeTLS {
				add(k.Namespace, k.Name)
			}
		})
	}
	for _, entry := range sitefeed.IngressTLS(in.View) {
		add(entry.Ingress.Namespace, entry.Secret)
	}
	if c := sitefeed.Settings(in.View).DefaultCertificate; c.Name != "" {
		add(c.Namespace, c.Name)
	}
	for o := range acmestate.Records(in.View) {
		if record := acmestate.Decode(o); len(record.Owners) > 0 {
			add(record.Namespace, record.Secret)
		}
	}
	return slices.SortedFunc(maps.Keys(keys), func(a, b fsm.Key) int {
		return slices.Compare([]string{a.Namespace, a.Name}, []string{b.Namespace, b.Name})
	})
}

// checkCertificates adds the problems of all certificates to r. Invalid ACME settings are one more problem, and do not stop
// the check.
func checkCertificates(r *Result, in Input) {
	if _, _, err := acmestate.LoadSettings(in.View); err != nil {
		object := "secret/" + acmestate.SettingsName
		r.add(holtapi.SeverityError, metav1.NamespaceSystem, object, "ACME is off: "+err.Error(), "kubectl edit "+object)
	}
	for _, key := range CertificateSecrets(in) {
		c := CheckCertificate(in, key)
		r.Certificates.Add(!c.Expires.IsZero())
		if !c.Expires.IsZero() && (r.NextExpiry.IsZero() || c.Expires.Before(r.NextExpiry)) {
			r.NextExpiry = c.Expires
		}
		if c.Problem != nil {
			r.addProblem(problem{Problem: *c.Problem, separate: true})
		}
	}
}

// Certificate is the state of a TLS Secret. Expires is zero unless the certificate is valid.
type Certificate struct {
	Expires time.Time
	Problem *holtapi.Problem
}

// CheckCertificate examines one of CertificateSecrets.
func CheckCertificate(in Input, key fsm.Key) (out Certificate) {
	secret := sitefeed.Secret(in.View, key.Namespace, key.Name)
	leaf, c := certificateCause(secret, in.Now)
	if leaf != nil {
		out.Expires = leaf.NotAfter
	} else if _, acmeOn, _ := acmestate.LoadSettings(in.View); secret == nil && !acmeOn {
		c.reason += ", and ACME is off (docs/network/certificates.md)"
	}
	name := key.Name
	if len(validation.IsDNS1123Subdomain(name)) > 0 { // a Gateway may name anything
		name = "INVALID-NAME"
	}
	c.command = "kubectl create secret tls " + name + " --cert FILE --key FILE --dry-run=client -o yaml | kubectl apply -f -"
	stored, _ := in.View.Get(acmestate.RecordKey(key.Namespace, key.Name))
	if record := acmestate.Decode(stored); len(record.Owners) > 0 {
		c.command = "kubectl describe gateway/" + record.Owners[0].Name
		if record.Owners[0].Resource == ingress.Resource {
			c.command = "holt why ingress/" + record.Owners[0].Name
		}
		if condition := record.Condition; condition.Status != metav1.ConditionTrue {
			c.reason = holtapi.Joined(c.reason, condition.Message)
			c.ordering = c.stuck && condition.Reason == acmestate.ReasonOrdering
			c.stuck = c.stuck && condition.Reason != acmestate.ReasonOrdering
		}
	}
	if c.reason != "" && secret == nil {
		c.reason += neededBy(in.View, key)
	}
	if c.reason != "" {
		out.Problem = &holtapi.Problem{Severity: c.severity(), Object: "secret/" + name, Namespace: key.Namespace,
			Level: holtapi.Finding{Severity: c.severity(), ResolvesItself: c.ordering}.Level(), Reason: plaintext.ShortLine(c.reason, maxReason), Command: holtapi.InNamespace(c.command, key.Namespace)}
	}
	return out
}

// neededBy returns a clause with the first Ingress that names a missing Secret, or "".
func neededBy(v fsm.View, secret fsm.Key) string {
	for o := range v.List(ingress.Resource, secret.Namespace) {
		usesSecret := func(entry networkingv1.IngressTLS) bool { return entry.SecretName == secret.Name }
		if slices.ContainsFunc(o.Value.(*networkingv1.Ingress).Spec.TLS, usesSecret) {
			return "; ingress/" + o.Name + " needs this Secret in its own namespace"
		}
	}
	return ""
}

// certificateCause returns the certificate if it is valid now, and what is wrong with it.
func certificateCause(s *corev1.Secret, now time.Time) (*x509.Certificate, cause) {
	if s == nil {
		return nil, cause{reason: "no certificate", stuck: true}
	}
	pair, err := routing.KeyPair(s.Data[corev1.TLSCertKey], s.Data[corev1.TLSPrivateKeyKey])
	if err != nil {
		return nil, cause{reason: "unusable certificate: " + strings.TrimPrefix(err.Error(), "tls: "), stuck: true}
	}
	leaf := pair.Leaf
	left := pair.Leaf.NotAfter.Sub(now)
	switch {
	case left < 0:
		return nil, cause{reason: "the certificate expired " + duration.HumanDuration(-left) + " ago", stuck: true}
	case now.Before(leaf.NotBefore):
		return nil, cause{reason: "the certificate is not valid before " + leaf.NotBefore.Format(time.RFC3339), stuck: true}
	case left < min(expiryWarning, leaf.NotAfter.Sub(leaf.NotBefore)/4):
		return leaf, cause{reason: "the certificate expires in " + duration.HumanDuration(left)}
	}
	return pair.Leaf, cause{}
}
