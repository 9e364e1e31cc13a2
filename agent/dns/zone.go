package dns

import (
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/miekg/dns"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/servicefeed"
)

const (
	specVersion = "1.1.0"
	// ttl is short because endpoints change often. Repeating a query is cheap, since it never leaves the node.
	ttl = 5
)

// zone holds the cluster's names. All names are in lower case and end with a dot.
type zone struct {
	domain string
	server netip.Addr

	mu         sync.RWMutex // guards what follows
	synced     bool
	services   map[types.NamespacedName]*service
	namespaces map[string]int          // the number of Services
	reverse    map[netip.Addr][]string // may have a name twice
}

func newZone(domain string, server netip.Addr) *zone {
	return &zone{
		domain:     strings.ToLower(dns.Fqdn(domain)),
		server:     server,
		services:   map[types.NamespacedName]*service{},
		namespaces: map[string]int{},
		reverse:    map[netip.Addr][]string{},
	}
}

func (z *zone) update(changed []servicefeed.Entry) {
	for _, e := range changed {
		var s *service
		if e.Service != nil {
			s = &service{name: e.Name.Name + "." + e.Name.Namespace + ".svc." + z.domain, spec: &e.Service.Spec, slices: e.Slices, detours: e.Detours}
		}
		z.set(e.Name, s)
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	z.synced = true
}

func (z *zone) set(key types.NamespacedName, s *service) {
	z.mu.Lock()
	defer z.mu.Unlock()
	if old := z.services[key]; old != nil {
		delete(z.services, key)
		z.namespaces[key.Namespace]--
		if z.namespaces[key.Namespace] == 0 {
			delete(z.namespaces, key.Namespace)
		}
		for _, t := range old.targets() {
			z.reverse[t.addr] = slices.DeleteFunc(z.reverse[t.addr], func(name string) bool { return name == t.name })
			if len(z.reverse[t.addr]) == 0 {
				delete(z.reverse, t.addr)
			}
		}
	}
	if s != nil {
		z.services[key] = s
		z.namespaces[key.Namespace]++
		for _, t := range s.targets() {
			z.reverse[t.addr] = append(z.reverse[t.addr], t.name)
		}
	}
}

func (z *zone) isSynced() bool {
	z.mu.RLock()
	defer z.mu.RUnlock()
	return z.synced
}

// labels returns the labels in front of the domain, in reverse order. It returns false for a name outside the domain.
func (z *zone) labels(name string) ([]string, bool) {
	front, ok := strings.CutSuffix(name, "."+z.domain)
	if !ok {
		return nil, name == z.domain
	}
	labels := strings.Split(front, ".")
	slices.Reverse(labels)
	return labels, true
}

// serviceOf returns the Service at or above a name, or nil. An underscore inside the name stands for a dash, because a Compose
// service may be called my_db, and no Service can.
func (z *zone) serviceOf(labels []string) *service {
	if len(labels) < 3 || labels[0] != "svc" {
		return nil
	}
	name := strings.ReplaceAll(labels[2], "_", "-")
	z.mu.RLock()
	defer z.mu.RUnlock()
	return z.services[types.NamespacedName{Namespace: labels[1], Name: name}]
}

// find returns the records of a name that belongs to no Service.
func (z *zone) find(name string, labels []string) recordSet {
	is := func(want ...string) bool { return slices.Equal(labels, want) }
	switch {
	case len(labels) == 0:
		return setOf(z.soa(), &dns.NS{Hdr: header(name, dns.TypeNS), Ns: "ns.dns." + z.domain})
	case is("dns-version"):
		return setOf(&dns.TXT{Hdr: header(name, dns.TypeTXT), Txt: []string{specVersion}})
	case is("dns", "ns"), is("svc", metav1.NamespaceSystem, "kube-dns"): // charts give this name to nginx as its resolver
		return setOf(addressRecord(name, z.server))
	case is("svc"), is("dns"), is("svc", metav1.NamespaceSystem), labels[0] == "pod" && len(labels) < 3:
		return recordSet{exists: true}
	case labels[0] == "pod" && len(labels) == 3:
		if addr, ok := parseDashed(labels[2]); ok {
			return setOf(addressRecord(name, addr))
		}
	case labels[0] == "svc" && len(labels) == 2:
		z.mu.RLock()
		defer z.mu.RUnlock()
		return recordSet{exists: z.namespaces[labels[1]] > 0}
	}
	return recordSet{}
}

func (z *zone) findReverse(name string, addr netip.Addr) recordSet {
	z.mu.RLock()
	defer z.mu.RUnlock()
	var records []dns.RR
	for _, target := range slices.Compact(slices.Sorted(slices.Values(z.reverse[addr]))) {
		records = append(records, &dns.PTR{Hdr: header(name, dns.TypePTR), Ptr: target})
	}
	return setOf(records...)
}

// soa returns the record that accompanies every negative answer and tells clients how long to cache it (RFC 2308).
func (z *zone) soa() dns.RR {
	return &dns.SOA{
		Hdr: header(z.domain, dns.TypeSOA), Ns: "ns.dns." + z.domain, Mbox: "hostmaster." + z.domain,
		Serial: 1, Refresh: 7200, Retry: 1800, Expire: 86400, Minttl: ttl,
	}
}
