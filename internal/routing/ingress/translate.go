package ingress

import (
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/internal/routing"
)

// UsersKey is the key of the htpasswd file in a Secret.
const UsersKey = "auth"

// CAs returns CAsOf a Secret.
type CAs func(namespace, secret string) string

// CAsOf returns the trusted certificates of a Secret, which may be nil. A Secret with a revocation list gives no
// certificates, because the list would not be checked.
func CAsOf(s *corev1.Secret) string {
	if s == nil || len(s.Data["ca.crl"]) > 0 {
		return ""
	}
	return string(s.Data["ca.crt"])
}

// Secrets returns the names of the Secrets in its namespace that an Ingress needs.
func Secrets(in *networkingv1.Ingress) []string {
	var names []string
	for _, entry := range in.Spec.TLS {
		names = append(names, entry.SecretName)
	}
	for _, annotation := range []string{nginxPrefix + "auth-secret", nginxPrefix + "auth-tls-secret", nginxPrefix + "proxy-ssl-secret"} {
		names = append(names, secretName(in, in.Annotations[annotation]))
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}

// Check returns the first problems that an Ingress has by itself.
func Check(in *networkingv1.Ingress, cas CAs) []Problem {
	const limit = 20
	problems := newSite(in, cas).notes.problems
	return problems[:min(len(problems), limit)]
}

// Result is what all Ingresses amount to.
type Result struct {
	// HTTP and HTTPS serve most hosts. Named serves the hosts that need a TLS handshake of their own.
	HTTP, HTTPS routing.Listener
	Named       []routing.Listener
	Problems    map[*networkingv1.Ingress][]Problem
}

func (r *Result) problem(s *site, reason, format string, args ...any) {
	r.Problems[s.ingress] = append(r.Problems[s.ingress], Problem{reason, fmt.Sprintf(format, args...)})
}

// Translator translates again only the Ingresses whose pointer is new, so the others keep their rules' pointers.
// The zero value is ready, and one goroutine uses it.
type Translator struct {
	sites map[*networkingv1.Ingress]*site
}

// Translate merges the Ingresses, all of which are Holt's. In every conflict the older Ingress wins.
func (t *Translator) Translate(all []*networkingv1.Ingress, cas CAs, others ...Claim) *Result {
	r := &Result{HTTP: routing.Listener{Port: HTTPPort, Protocol: routing.HTTP}, HTTPS: routing.Listener{Port: HTTPSPort, Protocol: routing.HTTPS},
		Problems: map[*networkingv1.Ingress][]Problem{}}
	all = byAge(all)
	known, claims, hosts := t.sites, ClaimsOf(all, others...), map[string][]*site{}
	t.sites = make(map[*networkingv1.Ingress]*site, len(all))
	for _, in := range all {
		s := known[in]
		if s == nil || s.readsCAs {
			s = newSite(in, cas)
		}
		t.sites[in] = s
		if len(s.notes.problems) > 0 {
			r.Problems[in] = slices.Clone(s.notes.problems)
		}
		if _, hostless := s.paths[""]; hostless || s.fallback != nil && (!s.exactHosts || len(s.paths) == 0) {
			hosts[""] = append(hosts[""], s)
		}
		for _, name := range Hosts(in) {
			if first := claims.Conflict(in.Namespace, name); first != nil {
				r.problem(s, HostTaken, "the host %s is not served, because it belongs to the older %s: "+
					"choose another host, or give that object the annotation %s=%s", name, first, ShareAnnotation, in.Namespace)
			} else {
				hosts[name] = append(hosts[name], s)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(hosts)) {
		r.addHost(name, hosts[name])
	}
	return r
}
