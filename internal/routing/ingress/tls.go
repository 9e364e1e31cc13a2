package ingress

import (
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
)

// maxCertificates bounds the Secrets that one host gets.
const maxCertificates = 64

// tlsEntries holds positions in an Ingress's spec.tls.
type tlsEntries struct {
	byHost   map[string][]int
	hostless []int
}

func indexTLS(in *networkingv1.Ingress) tlsEntries {
	t := tlsEntries{byHost: map[string][]int{}}
	for i, entry := range in.Spec.TLS {
		if len(entry.Hosts) == 0 && len(t.hostless) < maxCertificates {
			t.hostless = append(t.hostless, i)
		}
		for _, host := range entry.Hosts {
			if len(t.byHost[host]) < maxCertificates {
				t.byHost[host] = append(t.byHost[host], i)
			}
		}
	}
	return t
}

// lists reports whether an entry names the host or its wildcard.
func (t tlsEntries) lists(host string) bool {
	return t.byHost[host] != nil || t.byHost[wildcardOf(host)] != nil
}

// certificates returns the keys of a host's Secrets. An entry without hosts serves all hosts of its Ingress.
func certificates(host string, sites []*site) []string {
	var keys []string
	for _, s := range sites {
		entries := slices.Concat(s.tls.byHost[host], s.tls.byHost[wildcardOf(host)], s.tls.hostless)
		slices.Sort(entries)
		for _, i := range entries {
			name := s.ingress.Spec.TLS[i].SecretName
			if key := s.ingress.Namespace + "/" + name; name != "" && len(keys) < maxCertificates && !slices.Contains(keys, key) {
				keys = append(keys, key)
			}
		}
	}
	return keys
}
