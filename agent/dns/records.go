package dns

import (
	"encoding/hex"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/holt-project/holt/internal/contract/network/dnssettings"
)

// recordSet holds the records of one name. A name without records exists if names below it do.
type recordSet struct {
	exists  bool
	records []dns.RR
	extra   []dns.RR // the addresses of SRV targets
}

func setOf(records ...dns.RR) recordSet { return recordSet{exists: len(records) > 0, records: records} }

func header(name string, rrtype uint16) dns.RR_Header {
	return dns.RR_Header{Name: name, Rrtype: rrtype, Class: dns.ClassINET, Ttl: ttl}
}

func addressRecord(name string, addr netip.Addr) dns.RR {
	if addr.Is4() {
		return &dns.A{Hdr: header(name, dns.TypeA), A: addr.AsSlice()}
	}
	return &dns.AAAA{Hdr: header(name, dns.TypeAAAA), AAAA: addr.AsSlice()}
}

func aliasRecord(name, target string) dns.RR {
	return &dns.CNAME{Hdr: header(name, dns.TypeCNAME), Target: strings.ToLower(dns.Fqdn(target))}
}

// findEntry returns the administrator's entry for the name, or else the nearest wildcard's.
func findEntry(s *dnssettings.Settings, name string) recordSet {
	if len(s.Hosts)+len(s.Aliases) == 0 {
		return recordSet{}
	}
	key := name
	parent := name
	for parent != "" {
		if target, ok := s.Aliases[key]; ok {
			return setOf(aliasRecord(name, target))
		}
		var records []dns.RR
		for _, addr := range s.Hosts[key] {
			records = append(records, addressRecord(name, addr))
		}
		if records != nil {
			return setOf(records...)
		}
		_, parent, _ = strings.Cut(parent, ".")
		key = "*." + parent
	}
	return recordSet{}
}

// dashed formats an address as a single label, such as 10-42-0-5. It appends a zero to an IPv6 address that ends in "::",
// because a host name must not end with a dash.
func dashed(addr netip.Addr) string {
	label := strings.ReplaceAll(strings.ReplaceAll(addr.String(), ".", "-"), ":", "-")
	if strings.HasSuffix(label, "-") {
		label += "0"
	}
	return label
}

// parseDashed parses an IPv4 or IPv6 address that is written with dashes, such as 10-42-0-5.
func parseDashed(label string) (netip.Addr, bool) {
	addr, err := netip.ParseAddr(strings.ReplaceAll(label, "-", "."))
	if err != nil {
		addr, err = netip.ParseAddr(strings.ReplaceAll(label, "-", ":"))
	}
	return addr, err == nil && addr.Zone() == ""
}

// parseReverse returns the address that a reverse name asks for (RFC 1035, 3.5; RFC 3596, 2.5).
func parseReverse(name string) (netip.Addr, bool) {
	backwards := func(labels, separator string) string {
		parts := strings.Split(labels, ".")
		slices.Reverse(parts)
		return strings.Join(parts, separator)
	}
	if labels, ok := strings.CutSuffix(name, ".in-addr.arpa."); ok {
		addr, err := netip.ParseAddr(backwards(labels, "."))
		return addr, err == nil && addr.Is4()
	}
	if labels, ok := strings.CutSuffix(name, ".ip6.arpa."); ok && len(labels) == 4*net.IPv6len-1 {
		if raw, err := hex.DecodeString(backwards(labels, "")); err == nil && len(raw) == net.IPv6len {
			return netip.AddrFromSlice(raw)
		}
	}
	return netip.Addr{}, false
}
