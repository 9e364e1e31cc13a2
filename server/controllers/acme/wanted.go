package acme

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/sites/acmechallenge"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/acmestate"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

const (
	// retryAnnotation lets the user end the backoff of a site's certificates by giving it a new value.
	retryAnnotation = "holt.dev/acme-retry"

	certManagerCertificates = kinds.CustomObjects + "certificates.cert-manager.io"
	// maxHosts is Let's Encrypt's limit for one certificate.
	maxHosts = 100
)

// wanted combines the requests of all sites for one TLS Secret.
type wanted struct {
	secret fsm.Key
	owners []fsm.Key
	hosts  []string // sorted
	// byDNS has the hosts that DNS-01 validates. challenges are the types that work for all other hosts.
	byDNS      map[string]bool
	challenges []string
	// fallbacks has the types that work for a host in byDNS if its TXT record would hide names. A wildcard has no fallback.
	fallbacks map[string][]string
	// excluded says why the first host that is not in hosts gets no certificate.
	excluded obstacle
	retry    string
}

// obstacle is an error that explains why there is no certificate. It becomes the reason and message of the condition.
type obstacle struct{ reason, message string }

func (o obstacle) Error() string { return o.message }

// listWanted returns the TLS Secrets that sites refer to and that no other issuer manages, indexed by the keys of their
// records.
func listWanted(v fsm.View, sources []acmestate.Source, s acmestate.Settings) map[fsm.Key]*wanted {
	requests := make([][]acmestate.Request, len(sources))
	claims := make([]claimIndex, len(sources))
	for i, source := range sources {
		var list []acmestate.Claim
		requests[i], list = source.List(v)
		claims[i] = indexClaims(list)
	}
	dns, _ := acmestate.LoadDNS(v) // ACME is off while it is invalid
	all := map[fsm.Key]*wanted{}
	skipped := certManagerSecrets(v)
	for i, source := range sources {
		arbitrated := -1
		if source.Arbitrated {
			arbitrated = i
		}
		for _, r := range requests[i] {
			key := acmestate.RecordKey(r.Owner.Namespace, r.Secret)
			if acmestate.OptOut(r.Owner.Value.GetAnnotations()) != "" || terminating(v, r.Owner.Namespace) {
				skipped = append(skipped, key)
			}
			if all[key] == nil {
				all[key] = &wanted{secret: fsm.Key{Resource: "secrets", Namespace: r.Owner.Namespace, Name: r.Secret},
					byDNS: map[string]bool{}, fallbacks: map[string][]string{}, challenges: []string{acmechallenge.HTTP, acmechallenge.ALPN}}
			}
			taken := func(host string) bool { return claimedByOther(claims, arbitrated, r.Owner.Namespace, host) }
			all[key].add(r, s, dns.Domains, taken)
		}
	}
	for _, key := range skipped {
		delete(all, key)
	}
	return all
}

// add merges one site's request into w. taken reports whether a host belongs to another namespace.
func (w *wanted) add(r acmestate.Request, s acmestate.Settings, domains map[string]acmestate.Domain, taken func(host string) bool) {
	if !slices.Contains(w.owners, r.Owner.Key) {
		w.owners = append(w.owners, r.Owner.Key)
		w.retry += r.Owner.Value.GetAnnotations()[retryAnnotation]
	}
	exclude := func(reason, format string, args ...any) {
		w.excluded = cmp.Or(w.excluded, obstacle{reason, fmt.Sprintf(format, args...)})
	}
	reserved := sitefeed.Reserved(w.secret) || w.secret == acmestate.SystemKey(acmechallenge.SecretName)
	if reserved || len(validation.IsDNS1123Subdomain(r.Secret)) > 0 {
		exclude("InvalidSecretName", "The Secret's name is invalid or reserved. Choose another name.")
		return
	}
	if len(r.Hosts) == 0 {
		exclude("NoHost", "A certificate needs a host name. Specify a host, or create the Secret yourself.")
	}
	portOf := map[string]uint16{acmechallenge.HTTP: ports.HTTP, acmechallenge.ALPN: ports.HTTPS}
	challenges := slices.DeleteFunc(slices.Clone(w.challenges), func(c string) bool {
		disabled := s.Challenge != "" && s.Challenge != c
		return !slices.Contains(r.Ports, portOf[c]) || disabled
	})
	for _, host := range r.Hosts {
		domain, byDNS := acmestate.Closest(domains, host)
		switch at, listed := slices.BinarySearch(w.hosts, host); {
		case listed:
		case !byDNS && strings.HasPrefix(host, "*"):
			exclude("Wildcard", "%s needs the DNS-01 challenge. Add its domain to the Secret kube-system/%s, or list the hosts by name.", host, acmestate.DNSName)
		case byDNS && !domains[domain].Allows(w.secret.Namespace, host):
			exclude("DomainNotAllowed", "This namespace is not allowed to get a certificate for %s. "+
				"An administrator can add it to the allowed namespaces for %s in the Secret kube-system/%s.",
				host, domain, acmestate.DNSName)
		case taken(host):
			exclude("HostClaimed", "%s belongs to an older Ingress or Gateway in another namespace. "+
				"Choose another host, or remove that Ingress or Gateway.", host)
		case !byDNS && len(challenges) == 0:
			exclude("NoChallengePort", "The CA cannot validate %s. Add a listener: HTTP on port 80 for http-01, or HTTPS on port 443 for tls-alpn-01.", host)
		case len(w.hosts) == maxHosts:
			exclude("TooManyHosts", "A certificate can cover at most %d hosts. Use another Secret for %s.", maxHosts, host)
		case byDNS:
			w.hosts = slices.Insert(w.hosts, at, host)
			w.byDNS[host] = true
			if !strings.HasPrefix(host, "*") {
				w.fallbacks[host] = challenges
			}
		default:
			w.hosts = slices.Insert(w.hosts, at, host)
			w.challenges = challenges
		}
	}
}

// terminating reports whether the namespace is being deleted. Its Secrets may be deleted before its sites.
func terminating(v fsm.View, namespace string) bool {
	o, ok := v.Get(fsm.Key{Resource: "namespaces", Name: namespace})
	return ok && o.Value.GetDeletionTimestamp() != nil
}

// certManagerSecrets returns the record keys of the Secrets that cert-manager's Certificates name.
func certManagerSecrets(v fsm.View) (keys []fsm.Key) {
	for o := range v.List(certManagerCertificates, "") {
		if custom, ok := o.Value.(*kinds.CustomObject); ok {
			name, _, _ := unstructured.NestedString(custom.Content(), "spec", "secretName") // no site names the Secret ""
			keys = append(keys, acmestate.RecordKey(o.Namespace, name))
		}
	}
	return keys
}
