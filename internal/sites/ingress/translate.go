package ingress

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/internal/contract/cluster/limits"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/routing"
)

// UsersKey is the key of the htpasswd file in a Secret.
const UsersKey = feed.UsersKey

// CAs returns CAsOf a Secret.
type CAs func(namespace, secret string) string

// Lookup reads the objects that an Ingress refers to.
type Lookup struct {
	CAs CAs
	// Service returns nil for a missing Service. Only the Service that AuthService returns affects the routes.
	Service func(namespace, name string) *corev1.Service
}

// userMapSuffix is appended to the key of a Secret that has one entry for each user.
const userMapSuffix = "/*"

// Users returns the Secret's name and the htpasswd file of a key of routing.BasicAuth. The file is nil if it is missing.
func Users(key string, secret func(namespace, name string) *corev1.Secret) (name string, file []byte) {
	key, isMap := strings.CutSuffix(key, userMapSuffix)
	namespace, name, _ := strings.Cut(key, "/")
	s := secret(namespace, name)
	if s == nil {
		return name, nil
	} else if !isMap {
		return name, s.Data[UsersKey]
	}
	for _, user := range slices.Sorted(maps.Keys(s.Data)) {
		if hash := s.Data[user]; limits.IsPasswordHash(hash) {
			file = fmt.Appendf(file, "%s:%s\n", user, bytes.TrimSpace(hash))
		}
	}
	return name, file
}

// CAsOf returns the trusted certificates of a Secret, which may be nil. It returns none if the Secret has a revocation
// list, because the proxy would not check that list.
func CAsOf(s *corev1.Secret) string {
	if s == nil || len(s.Data[feed.RevocationsKey]) > 0 {
		return ""
	}
	return string(s.Data[feed.AuthorityKey])
}

// Secrets returns the Secrets in its namespace that an Ingress uses, by name. An annotation without effect uses no Secret.
func Secrets(in *networkingv1.Ingress) map[string]feed.Use {
	uses := map[string]feed.Use{}
	a := annotations{values: in.Annotations}
	for _, entry := range in.Spec.TLS {
		uses[entry.SecretName] |= feed.Certificate
	}
	use := func(annotation string, purpose feed.Use, used bool) {
		if used {
			uses[secretName(in, a.text(annotation))] |= purpose
		}
	}
	protocol := strings.ToUpper(a.text("backend-protocol"))
	basic := a.text("auth-type") == "basic"
	isMap := a.text("auth-secret-type") == "auth-map"
	use("auth-secret", feed.Users, basic && !isMap)
	use("auth-secret", feed.UserMap, basic && isMap)
	use("auth-tls-secret", feed.Authority, a.text("auth-tls-verify-client") != "off")
	use("proxy-ssl-secret", feed.Certificate, protocol == "HTTPS" || protocol == "GRPCS")
	use("proxy-ssl-secret", feed.Authority, verifiesBackend(&a))
	delete(uses, "")
	return uses
}

// Check returns the first problems that an Ingress has by itself.
func Check(in *networkingv1.Ingress, lookup Lookup) []Problem {
	const limit = 20
	problems := newSite(in, lookup).notes.problems
	return problems[:min(len(problems), limit)]
}

// Rules returns the rules that an Ingress has by itself.
func Rules(in *networkingv1.Ingress, lookup Lookup) (rules []*routing.Rule) {
	s := newSite(in, lookup)
	for _, host := range slices.Sorted(maps.Keys(s.paths)) {
		for _, p := range s.paths[host] {
			rules = append(rules, p.rule)
		}
	}
	if s.fallback != nil {
		rules = append(rules, s.fallback)
	}
	if s.pathless != nil {
		rules = append(rules, s.pathless)
	}
	return rules
}

// Result is the translation of all Ingresses.
type Result struct {
	// HTTP and HTTPS serve most hosts. Named serves the hosts that need a TLS handshake of their own.
	HTTP, HTTPS routing.Listener
	Named       []routing.Listener
	Problems    map[*networkingv1.Ingress][]Problem
}

func (r *Result) report(s *site, problems ...Problem) {
	if len(problems) > 0 {
		r.Problems[s.ingress] = append(r.Problems[s.ingress], problems...)
	}
}

func (r *Result) add(m *mergedHost) {
	r.HTTP.Hosts = append(r.HTTP.Hosts, m.plain)
	if m.named != nil {
		r.Named = append(r.Named, *m.named)
	} else {
		r.HTTPS.Hosts = append(r.HTTPS.Hosts, m.secure)
	}
	for _, p := range m.problems {
		r.report(p.site, p.problem)
	}
}

// Translator translates Ingresses incrementally. It parses only the Ingresses whose pointer has changed, and merges only
// their hosts, so the rules of all other hosts keep their pointers. The zero value is ready to use. It is not safe for
// concurrent use.
type Translator struct {
	sites  []*site // sorted by age
	hosts  map[string]*hostState
	access map[accessKey]*hostAccess // only of the hosts that have access rules
	cas    map[[2]string]string      // of the last translation, by namespace and Secret
}

type hostState struct {
	name   string
	sites  []*site // of the current translation
	merged *mergedHost
}

// Translate merges the Ingresses, all of which are Holt's. In every conflict the older Ingress wins.
func (t *Translator) Translate(all []*networkingv1.Ingress, lookup Lookup, others ...Claim) *Result {
	lookup.CAs = t.shared(lookup.CAs)
	t.updateSites(all, lookup)
	r := &Result{Problems: map[*networkingv1.Ingress][]Problem{}}
	hosts := t.assignHosts(r, others)
	r.HTTP = routing.Listener{Port: ports.HTTP, Protocol: routing.HTTP, Hosts: make([]routing.Host, 0, len(hosts))}
	r.HTTPS = routing.Listener{Port: ports.HTTPS, Protocol: routing.HTTPS, Hosts: make([]routing.Host, 0, len(hosts))}
	if len(t.hosts) > len(hosts) {
		maps.DeleteFunc(t.hosts, func(_ string, h *hostState) bool { return len(h.sites) == 0 })
	}
	t.updateAccess()
	for _, h := range hosts {
		access := t.accessFor(h.name, h.sites)
		if h.merged == nil || !slices.Equal(h.merged.sites, h.sites) || !maps.Equal(h.merged.access, access) {
			h.merged = mergeHost(h.name, slices.Clone(h.sites), access)
		}
		r.add(h.merged)
		clear(h.sites)
		h.sites = h.sites[:0]
	}
	return r
}

// shared reads each Secret once for a translation, and gives all sites the same copy of its certificates.
func (t *Translator) shared(cas CAs) CAs {
	last := t.cas
	t.cas = map[[2]string]string{}
	return func(namespace, secret string) string {
		key := [2]string{namespace, secret}
		if _, read := t.cas[key]; !read {
			t.cas[key] = cas(namespace, secret)
			if t.cas[key] == last[key] {
				t.cas[key] = last[key] // share the memory that unchanged sites already hold
			}
		}
		return t.cas[key]
	}
}

func (t *Translator) updateSites(all []*networkingv1.Ingress, lookup Lookup) {
	missing := make(map[*networkingv1.Ingress]bool, len(all))
	for _, in := range all {
		missing[in] = true
	}
	t.sites = slices.DeleteFunc(t.sites, func(s *site) bool { return !missing[s.ingress] || s.outdated(lookup) })
	for _, s := range t.sites {
		delete(missing, s.ingress)
	}
	for _, in := range slices.SortedFunc(maps.Keys(missing), compareAge) {
		at, _ := slices.BinarySearchFunc(t.sites, in, func(s *site, in *networkingv1.Ingress) int { return compareAge(s.ingress, in) })
		t.sites = slices.Insert(t.sites, at, newSite(in, lookup))
	}
}

// assignHosts gives each host the sites that may use it. It returns the hosts in the order of their oldest sites.
func (t *Translator) assignHosts(r *Result, others []Claim) []*hostState {
	if t.hosts == nil {
		t.hosts = map[string]*hostState{}
	}
	hosts := make([]*hostState, 0, len(t.sites))
	assign := func(name string, s *site) {
		h := t.hosts[name]
		if h == nil {
			h = &hostState{name: name}
			t.hosts[name] = h
		}
		h.sites = append(h.sites, s)
		if len(h.sites) == 1 {
			hosts = append(hosts, h)
		}
	}
	requested := make([]*Claim, 0, len(t.sites))
	for _, s := range t.sites {
		requested = append(requested, s.claims...)
	}
	claims := settle(requested, others)
	for _, s := range t.sites {
		r.report(s, s.notes.problems...)
		if s.routes("") || s.fallback != nil && (!s.exactHosts || len(s.paths) == 0) {
			assign("", s)
		}
		for _, c := range s.claims {
			if first := claims.Conflict(c.Namespace, c.Host); first != nil {
				r.report(s, Problem{
					Reason: HostTaken,
					Cause:  fmt.Sprintf("the host %s is not served, because it belongs to the older %s", c.Host, first),
					Next:   fmt.Sprintf("choose another host, or share it by annotating the older object with %s=%s", ShareAnnotation, c.Namespace),
					Rival:  first.rival(),
				})
			} else {
				assign(c.Host, s)
			}
		}
	}
	return hosts
}
