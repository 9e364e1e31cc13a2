package deploy

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/cli/apply"
)

// issuerPrefixes begin the annotations of a Secret that ACME or cert-manager has written, and would write under another name too.
var issuerPrefixes = []string{"holt.dev/acme-", "cert-manager.io/"}

// checkCertificates fails if a guarded deploy would take a user's own certificate from a host, and leave it with a Secret that does not
// exist. The check of the sites cannot see that, because a self-signed certificate serves too. get returns a live object, or nil.
func (p *planner) checkCertificates(ctx context.Context, get func(context.Context, object) (object, error)) error {
	if p.skipsTrials {
		return nil
	}
	before := secretsByHost(p.live.members(p.project.record))
	after := secretsByHost(p.objects())
	desired := byKey(p.objects())
	for _, host := range slices.Sorted(maps.Keys(after)) {
		if before[host] == nil || keyOf(before[host]) == keyOf(after[host]) || desired[keyOf(after[host])] != nil {
			continue
		}
		present, presentErr := get(ctx, before[host])
		next, nextErr := get(ctx, after[host])
		isLost := presentErr == nil && nextErr == nil && present != nil && next == nil // the user may be unable to read Secrets
		if isLost && !isIssued(present) {
			return fmt.Errorf("%s would lose its certificate in the %s, because its Ingress now names the %s, which does not exist: "+
				"create that with kubectl create secret tls, or add --no-guard if ACME will", host, keyOf(present), keyOf(after[host]))
		}
	}
	return nil
}

// secretsByHost returns the TLS Secret that the Ingresses among some objects name for each host. It has only its name.
func secretsByHost(objects []object) map[string]object {
	secrets := map[string]object{}
	for _, u := range objects {
		if !is(u, apply.Ingress) {
			continue
		}
		for _, entry := range typed[networkingv1.Ingress](u.Object).Spec.TLS {
			for _, host := range entry.Hosts {
				if entry.SecretName != "" {
					secrets[host] = newObject(apply.Secret, u.GetNamespace(), entry.SecretName)
				}
			}
		}
	}
	return secrets
}

func isIssued(secret object) bool {
	for name := range secret.GetAnnotations() {
		if slices.ContainsFunc(issuerPrefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
			return true
		}
	}
	return false
}
