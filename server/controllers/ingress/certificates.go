package ingress

import (
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sites/routing"
	"github.com/holt-project/holt/server/objects/acmestate"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

// checkCertificates adds a finding for each certificate that has not been issued, or that a client would reject.
func (e *Explanation) checkCertificates(v fsm.View, in *networkingv1.Ingress, now time.Time) {
	ofSite := Finding{Topic: holtapi.TopicCertificate}
	ofSecret := Finding{Topic: holtapi.TopicCertificate, OfSecret: true}
	notIssued := Finding{Topic: holtapi.TopicCertificate, OfSecret: true, Problem: problem.CertificatePending}
	acmeOff := Finding{Topic: holtapi.TopicCertificate, OfSecret: true, Problem: problem.ACMEOff}
	conditions := acmestate.IngressConditions(in)
	optOut := acmestate.OptOut(in.Annotations)
	for _, entry := range in.Spec.TLS {
		secret := sitefeed.Secret(v, in.Namespace, entry.SecretName)
		fallback := sitefeed.Settings(v).DefaultCertificate
		if entry.SecretName == "" {
			secret = sitefeed.Secret(v, fallback.Namespace, fallback.Name)
		}
		condition, ordered := conditions[entry.SecretName]
		pending := ordered && condition.Status != metav1.ConditionTrue
		if pending {
			cause := fmt.Sprintf("ACME has not issued the Secret %s: %s", entry.SecretName, condition.Message)
			e.add(notIssued, cause, "fix the reported problem, or wait; Holt retries automatically")
		}
		switch {
		case secret != nil:
			defect, usable := certificateProblem(secret, entry.Hosts, now)
			cause := fmt.Sprintf("the certificate in the Secret %s %s", secret.Name, defect)
			if !usable {
				e.add(ofSecret, cause, "replace it")
			} else if defect != "" {
				e.add(ofSite, cause, "replace it")
			}
		case entry.SecretName == "":
			e.add(Finding{Topic: holtapi.TopicCertificate, Partial: true}, "an entry in spec.tls is using a self-signed certificate", "give it a secretName")
		case optOut != "":
			cause := fmt.Sprintf("the Secret %s does not exist, and the annotation %s says that another issuer creates it", entry.SecretName, optOut)
			e.add(notIssued, cause, "check that issuer, or remove the annotation to use Holt's ACME")
		case !pending:
			e.add(acmeOff, "the Secret "+entry.SecretName+" does not exist",
				"create it with kubectl create secret tls, or turn ACME on (docs/network/certificates.md)")
		}
	}
}

// certificateProblem describes what is wrong with the certificate, or returns "". A certificate that only lacks some
// of the hosts is still usable.
func certificateProblem(secret *corev1.Secret, hosts []string, now time.Time) (defect string, usable bool) {
	pair, err := routing.KeyPair(secret.Data[corev1.TLSCertKey], secret.Data[corev1.TLSPrivateKeyKey])
	switch {
	case err != nil:
		return "cannot be used (" + err.Error() + ")", false
	case now.After(pair.Leaf.NotAfter):
		return "expired at " + pair.Leaf.NotAfter.Format(time.RFC3339), false
	case now.Before(pair.Leaf.NotBefore):
		return "is not valid before " + pair.Leaf.NotBefore.Format(time.RFC3339), false
	}
	covered := func(host string) bool { return pair.Leaf.VerifyHostname(host) == nil }
	uncovered := slices.DeleteFunc(slices.Clone(hosts), covered)
	if len(uncovered) > 0 {
		return "is not valid for " + strings.Join(uncovered, ", "), true
	}
	return "", true
}
