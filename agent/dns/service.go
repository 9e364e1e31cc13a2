package dns

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"
)

// service derives the records of one Service. It never changes.
type service struct {
	name   string
	spec   *corev1.ServiceSpec
	slices []*discoveryv1.EndpointSlice
}

// target is a cluster IP or a ready endpoint.
type target struct {
	name  string
	addr  netip.Addr
	ports []discoveryv1.EndpointPort
}

// isSlow reports whether find has to read so many endpoints that it would hold the proxy's loop up.
func (s *service) isSlow(labels []string) bool {
	const most = 256
	count := 0
	for _, slice := range s.slices {
		count += len(slice.Endpoints)
	}
	return count > most && (len(labels) == 1 || s.spec.ClusterIP == corev1.ClusterIPNone)
}

// find returns the records of the Service's name, or of the name with these labels below it, the last one first.
func (s *service) find(name string, labels []string, qtype uint16) recordSet {
	switch {
	case s.spec.Type == corev1.ServiceTypeExternalName:
		if len(labels) == 0 {
			return setOf(aliasRecord(name, s.spec.ExternalName))
		}
	case len(labels) == 0 && qtype == dns.TypeSRV: // as in CoreDNS; members of StatefulSets find each other by it
		return portRecords(name, s.targets(), nil)
	case len(labels) == 0:
		return addressRecords(name, s.targets())
	case len(labels) == 2:
		return portRecords(name, s.targets(), labels)
	case len(labels) == 1 && strings.HasPrefix(labels[0], "_"):
		return recordSet{exists: portRecords(name, s.targets(), labels).exists}
	case len(labels) == 1:
		addr, _ := parseDashed(labels[0])
		return addressRecords(name, slices.DeleteFunc(s.endpoints(), func(t target) bool { return t.name != name && t.addr != addr }))
	}
	return recordSet{}
}

// targets returns the cluster IPs, or the endpoints of a headless Service. An address may occur twice.
func (s *service) targets() []target {
	if s.spec.ClusterIP == corev1.ClusterIPNone {
		return s.endpoints()
	}
	ports := make([]discoveryv1.EndpointPort, len(s.spec.Ports))
	for i := range ports {
		p := &s.spec.Ports[i]
		ports[i] = discoveryv1.EndpointPort{Name: &p.Name, Protocol: &p.Protocol, Port: &p.Port}
	}
	var targets []target
	for _, text := range slices.Compact(append([]string{s.spec.ClusterIP}, s.spec.ClusterIPs...)) {
		if addr, err := netip.ParseAddr(text); err == nil {
			targets = append(targets, target{s.name, addr, ports})
		}
	}
	return targets
}

func (s *service) endpoints() []target {
	var targets []target
	for _, slice := range s.slices {
		for i := range slice.Endpoints {
			e := &slice.Endpoints[i]
			if len(e.Addresses) == 0 || !ptr.Deref(e.Conditions.Ready, true) && !s.spec.PublishNotReadyAddresses {
				continue
			}
			if addr, err := netip.ParseAddr(e.Addresses[0]); err == nil {
				targets = append(targets, target{cmp.Or(ptr.Deref(e.Hostname, ""), dashed(addr)) + "." + s.name, addr, slice.Ports})
			}
		}
	}
	return targets
}

func addressRecords(name string, targets []target) recordSet {
	var records []dns.RR
	seen := map[netip.Addr]bool{}
	for _, t := range targets {
		if !seen[t.addr] {
			seen[t.addr] = true
			records = append(records, addressRecord(name, t.addr))
		}
	}
	return setOf(records...)
}

// mostPortRecords is more than fit into a message. Without a bound, one query would cost a Service's ports times its endpoints.
const mostPortRecords = 4096

// portRecords returns the SRV records of the ports that match the labels: all ports, a protocol's, or one by name.
func portRecords(name string, targets []target, labels []string) recordSet {
	type key struct {
		name string
		addr netip.Addr
		port int32
	}
	var set recordSet
	var records []*dns.SRV
	seen := map[key]bool{}
	for _, t := range targets {
		if len(records) >= mostPortRecords {
			break
		}
		if len(t.ports) == 0 && len(labels) == 0 {
			t.ports = []discoveryv1.EndpointPort{{}} // a headless Service needs no port
		}
		for _, p := range t.ports {
			protocol := ptr.Deref(p.Protocol, corev1.ProtocolTCP)
			port := ptr.Deref(p.Name, "")
			if len(labels) > 0 && (port == "" || !strings.EqualFold(labels[0], "_"+string(protocol))) || len(labels) > 1 && labels[1] != "_"+port {
				continue
			}
			if k := (key{name: t.name, port: ptr.Deref(p.Port, 0)}); !seen[k] {
				seen[k] = true
				records = append(records, &dns.SRV{Hdr: header(name, dns.TypeSRV), Port: uint16(k.port), Target: t.name})
			}
			if k := (key{name: t.name, addr: t.addr}); !seen[k] {
				seen[k] = true
				set.extra = append(set.extra, addressRecord(t.name, t.addr))
			}
		}
	}
	for _, r := range records {
		r.Weight = uint16(max(1, 100/len(records)))
		set.exists = true
		set.records = append(set.records, r)
	}
	return set
}
