package ingress

import (
	"cmp"
	"slices"
	"strings"
	"time"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/internal/contract/cluster/problem"
)

// ShareAnnotation lists the other namespaces that may use an Ingress's hosts, or is "*" for all.
const ShareAnnotation = "holt.dev/share-hosts"

// Claim is an Ingress's or a Gateway's request to serve a host.
type Claim struct {
	Host                  string
	Kind, Namespace, Name string
	Since                 time.Time
	// Shared is the value of the object's ShareAnnotation.
	Shared string
	// AnyDepth lets a wildcard stand for several labels, as in a Gateway.
	AnyDepth bool
}

func (c *Claim) String() string { return c.rival().String() }

func (c *Claim) rival() problem.Rival {
	return problem.Rival{Kind: c.Kind, Namespace: c.Namespace, Name: c.Name}
}

// Claims maps each host to its oldest valid claim. A wildcard also claims the hosts that it covers.
type Claims map[string]*Claim

// ClaimsOf gives each host of the Ingresses and of the other claims to a namespace.
func ClaimsOf(ingresses []*networkingv1.Ingress, others ...Claim) Claims {
	var all []*Claim
	for _, in := range ingresses {
		all = appendClaims(all, in)
	}
	return settle(all, others)
}

func appendClaims(all []*Claim, in *networkingv1.Ingress) []*Claim {
	for _, host := range Hosts(in) {
		all = append(all, &Claim{
			Host:      host,
			Kind:      "Ingress",
			Namespace: in.Namespace,
			Name:      in.Name,
			Since:     in.CreationTimestamp.Time,
			Shared:    in.Annotations[ShareAnnotation],
		})
	}
	return all
}

// settle gives each host to the oldest valid claim in either list. It reorders the first list.
func settle(all []*Claim, others []Claim) Claims {
	for _, other := range others {
		all = append(all, &other)
	}
	slices.SortFunc(all, compareClaims)
	c := make(Claims, len(all))
	wildcards := false
	for _, claim := range all {
		if c[claim.Host] == nil && (!wildcards || c.Conflict(claim.Namespace, claim.Host) == nil) {
			c[claim.Host] = claim
			wildcards = wildcards || !isExact(claim.Host)
		}
	}
	return c
}

// compareClaims puts the oldest first. Ties within the same second are broken by name.
func compareClaims(a, b *Claim) int {
	return cmp.Or(cmp.Compare(a.Since.Unix(), b.Since.Unix()), strings.Compare(a.Namespace, b.Namespace),
		strings.Compare(a.Name, b.Name), strings.Compare(a.Kind, b.Kind), strings.Compare(a.Host, b.Host))
}

// Conflict returns the claim that keeps the namespace from using the host, or nil.
func (c Claims) Conflict(namespace, host string) *Claim {
	first := c[host]
	if first == nil {
		first = c[wildcardOf(host)]
	}
	for rest := host; first == nil && rest != ""; {
		_, rest, _ = strings.Cut(rest, ".")
		if wide := c["*."+rest]; wide != nil && wide.AnyDepth {
			first = wide
		}
	}
	if first == nil || first.Namespace == namespace || listsNamespace(first.Shared, namespace) {
		return nil
	}
	return first
}

// Hosts returns the hosts that an Ingress claims, sorted. A wildcard under spec.tls claims nothing, because many
// namespaces may hold copies of one wildcard certificate.
func Hosts(in *networkingv1.Ingress) []string {
	var hosts []string
	for _, rule := range in.Spec.Rules {
		if rule.Host != "" {
			hosts = append(hosts, rule.Host)
		}
	}
	for _, entry := range in.Spec.TLS {
		for _, host := range entry.Hosts {
			if isExact(host) {
				hosts = append(hosts, host)
			}
		}
	}
	for alias := range aliases(in) {
		hosts = append(hosts, alias)
	}
	for from := range wwwRedirects(in) {
		hosts = append(hosts, from)
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// wildcardOf returns the wildcard that covers a host. In an Ingress it stands for exactly one label.
func wildcardOf(host string) string {
	_, domain, _ := strings.Cut(host, ".")
	return "*." + domain
}

// TLS is one entry of spec.tls, without the hosts of other namespaces.
type TLS struct {
	Ingress *networkingv1.Ingress
	Secret  string
	Hosts   []string
}

// TLSOf returns the entries that name a Secret and a host, those of the oldest Ingress first.
func TLSOf(all []*networkingv1.Ingress) []TLS {
	claims := ClaimsOf(all)
	var entries []TLS
	for _, in := range slices.SortedFunc(slices.Values(all), compareAge) {
		for _, entry := range in.Spec.TLS {
			hosts := slices.DeleteFunc(slices.Clone(entry.Hosts), func(host string) bool { return claims.Conflict(in.Namespace, host) != nil })
			if entry.SecretName != "" && len(hosts) > 0 {
				entries = append(entries, TLS{in, entry.SecretName, hosts})
			}
		}
	}
	return entries
}

// list splits a value at commas and white space.
func list(value string) []string { return strings.Fields(strings.ReplaceAll(value, ",", " ")) }
