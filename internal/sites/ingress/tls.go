package ingress

import (
	"fmt"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
)

// maxCertificates bounds the Secrets that one host gets.
const maxCertificates = 64

// tlsEntries holds the names of the Secrets under spec.tls. Each list holds at most maxCertificates+1 names, which is
// enough to detect that the limit is exceeded.
type tlsEntries struct {
	byHost    map[string][]string
	hostless  []string
	all       []string
	everyHost bool // an entry has no hosts
}

func indexTLS(in *networkingv1.Ingress) tlsEntries {
	t := tlsEntries{byHost: map[string][]string{}}
	namesHosts := slices.ContainsFunc(in.Spec.Rules, func(r networkingv1.IngressRule) bool { return r.Host != "" })
	for _, entry := range in.Spec.TLS {
		add := func(names []string) []string {
			if entry.SecretName == "" || len(names) > maxCertificates || slices.Contains(names, entry.SecretName) {
				return names
			}
			return append(names, entry.SecretName)
		}
		t.all = add(t.all)
		if len(entry.Hosts) == 0 {
			t.hostless = add(t.hostless)
			t.everyHost = true
		}
		for _, host := range entry.Hosts {
			t.byHost[host] = add(t.byHost[host])
			if !namesHosts && !isExact(host) { // the wildcard's requests reach the rules without a host
				t.hostless = add(t.hostless)
			}
		}
	}
	return t
}

// lists reports whether an entry names the host or its wildcard, or stands for every named host.
func (t tlsEntries) lists(host string) bool {
	_, exact := t.byHost[host]
	_, wildcard := t.byHost[wildcardOf(host)]
	return exact || wildcard || t.everyHost && host != ""
}

// certificates returns the keys of a host's Secrets. An entry without hosts serves all hosts of its Ingress.
func (m *mergedHost) certificates(host string) []string {
	var keys []string
	for _, s := range m.sites {
		for _, name := range slices.Concat(s.tls.byHost[host], s.tls.byHost[wildcardOf(host)], s.tls.hostless) {
			key := s.ingress.Namespace + "/" + name
			if slices.Contains(keys, key) {
				continue
			}
			if len(keys) == maxCertificates {
				m.problem(s, Problem{
					Reason: SecretIgnored,
					Cause:  fmt.Sprintf("the host %q has more than %d Secrets, so %s and the Secrets after it are not used", host, maxCertificates, name),
					Next:   "list different hosts in each entry of spec.tls",
				})
				break
			}
			keys = append(keys, key)
		}
	}
	return keys
}

// spareCertificates returns the other Secrets of the Ingresses that route a host without listing it under spec.tls.
func (m *mergedHost) spareCertificates(host string, listed []string) []string {
	var keys []string
	for _, s := range m.sites {
		if !s.routes(host) || host == "" || s.tls.byHost[host] != nil {
			continue
		}
		for _, name := range s.tls.all {
			key := s.ingress.Namespace + "/" + name
			if len(listed)+len(keys) < maxCertificates && !slices.Contains(listed, key) && !slices.Contains(keys, key) {
				keys = append(keys, key)
			}
		}
	}
	return keys
}
