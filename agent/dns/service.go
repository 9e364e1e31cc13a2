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

	"github.com/holt-project/holt/agent/servicefeed"
)

// service derives the records of one Service. It never changes.
type service struct {
	name    string
	spec    *corev1.ServiceSpec
	slices  []*discoveryv1.EndpointSlice
	detours servicefeed.Detours
}

// target is a cluster IP or a ready endpoint.
type target struct {
	name  string
	addr  netip.Addr
	ports []discoveryv1.EndpointPort
}

// isSlow reports whether find would have to read so many endpoints that it would stall the proxy's loop.
func (s *service) isSlow(labels []string) bool {
	const maxEndpoints = 256
	count := 0
	for _, slice := range s.slices {
		count += len(slice.Endpoints)
	}
	return count > maxEndpoints && (len(labels) == 1 || s.spec.ClusterIP == corev1.ClusterIPNone)
}

// find returns the records of the Service's name or of a name below it. labels are the labels in front of the Service's
// name, in reverse order.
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
		// A Service without a cluster IP has an empty string here, which is skipped.
		if addr, err := netip.ParseAddr(text); err == nil {
			targets = append(targets, target{s.name, addr, ports})
		}
	}
	return targets
}

// endpoints returns the Service's published endpoints. It skips those whose address is not an IP address.
func (s *service) endpoints() []target {
	var targets []target
	for _, slice := range s.slices {
		for i := range slice.Endpoints {
			e := &slice.Endpoints[i]
			published := ptr.Deref(e.Conditions.Ready, true) || s.spec.PublishNotReadyAddresses
			if len(e.Addresses) == 0 || !published {
				continue
			}
			if addr, err := netip.ParseAddr(e.Addresses[0]); err == nil {
				hostname := cmp.Or(ptr.Deref(e.Hostname, ""), dashed(addr))
				targets = append(targets, target{name: hostname + "." + s.name, addr: s.detours.Resolve(e, addr), ports: slice.Ports})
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

// maxPortRecords is more SRV records than fit in a message. Without a limit, one query could create a record for every
// combination of a Service's ports and endpoints.
const maxPortRecords = 4096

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
		if len(records) >= maxPortRecords {
			break
		}
		if len(t.ports) == 0 && len(labels) == 0 {
			t.ports = []discoveryv1.EndpointPort{{}} // a headless Service needs no port
		}
		for _, p := range t.ports {
			protocol := ptr.Deref(p.Protocol, corev1.ProtocolTCP)
			port := ptr.Deref(p.Name, "")
			if len(labels) > 0 && (port == "" || !strings.EqualFold(labels[0], "_"+string(protocol))) {
				continue
			}
			if len(labels) > 1 && labels[1] != "_"+port {
				continue
			}
			portKey := key{name: t.name, port: ptr.Deref(p.Port, 0)}
			if !seen[portKey] {
				seen[portKey] = true
				records = append(records, &dns.SRV{Hdr: header(name, dns.TypeSRV), Port: uint16(portKey.port), Target: t.name})
			}
			addrKey := key{name: t.name, addr: t.addr}
			if !seen[addrKey] {
				seen[addrKey] = true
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
