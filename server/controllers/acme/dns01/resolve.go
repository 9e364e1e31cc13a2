package dns01

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/miekg/dns"

	"github.com/holt-project/holt/server/objects/acmestate"
)

const maxCNAMEs = 8

// Locate returns the TXT record that proves control of a host. It follows any CNAMEs from the host's _acme-challenge
// name.
func (c *Client) Locate(ctx context.Context, host, value string) (Record, error) {
	name := "_acme-challenge." + host
	for range maxCNAMEs + 1 {
		zone, writable := acmestate.Closest(c.settings.Zones, name)
		target, err := c.cname(ctx, name)
		if err != nil {
			return Record{}, err
		}
		_, parent, _ := strings.Cut(name, ".")
		if target != "" && writable {
			// A wildcard CNAME answers for every name that does not exist. Do not follow it, because the new record
			// overrides it.
			wildcard, err := c.cname(ctx, "*."+parent)
			if err != nil {
				return Record{}, err
			}
			if wildcard == target {
				target = ""
			}
		}
		switch {
		case target != "":
			name = target
		case !writable:
			return Record{}, fmt.Errorf("%s is not in any configured zone, and has no CNAME that points to one", name)
		default:
			return Record{zone, name, value}, nil
		}
	}
	return Record{}, fmt.Errorf("_acme-challenge.%s has a loop of CNAMEs, or more than %d in a row", host, maxCNAMEs)
}

// cname returns "" for a name without a CNAME.
func (c *Client) cname(ctx context.Context, name string) (string, error) {
	answers, err := c.resolve(ctx, name, dns.TypeCNAME)
	if err != nil {
		return "", err
	}
	for _, rr := range answers {
		if alias, ok := rr.(*dns.CNAME); ok && strings.EqualFold(alias.Hdr.Name, dns.Fqdn(name)) {
			return strings.ToLower(strings.TrimSuffix(alias.Target, ".")), nil
		}
	}
	return "", nil
}

// resolve returns the answer of the first resolver that has one. If all fail, it returns the last error. An unreadable
// /etc/resolv.conf counts as one that lists no resolver.
func (c *Client) resolve(ctx context.Context, name string, kind uint16) ([]dns.RR, error) {
	resolvers := c.settings.Resolvers
	err := errors.New("no resolver is listed in /etc/resolv.conf")
	if len(resolvers) == 0 {
		if machine, readErr := dns.ClientConfigFromFile("/etc/resolv.conf"); readErr == nil {
			for _, server := range machine.Servers {
				resolvers = append(resolvers, net.JoinHostPort(server, machine.Port))
			}
		}
	}
	for _, resolver := range resolvers {
		var reply *dns.Msg
		reply, err = c.query(ctx, resolver, name, kind, true)
		if err == nil {
			return reply.Answer, nil
		}
	}
	return nil, fmt.Errorf("no resolver answered the query for %s %s: %w", dns.TypeToString[kind], name, err)
}

// nameservers returns the addresses of each authoritative server of the zone, by the server's name.
func (c *Client) nameservers(ctx context.Context, zone string) (map[string][]string, error) {
	servers := map[string][]string{}
	for _, server := range c.settings.Zones[zone].Nameservers {
		servers[server] = []string{server}
	}
	if len(servers) > 0 {
		return servers, nil
	}
	answers, err := c.resolve(ctx, zone, dns.TypeNS)
	if err != nil {
		return nil, err
	}
	for _, rr := range answers {
		if ns, ok := rr.(*dns.NS); ok {
			// If the lookup fails, the server has no addresses, and await treats it as one that does not answer.
			servers[strings.TrimSuffix(ns.Ns, ".")] = c.addresses(ctx, ns.Ns)
		}
	}
	if len(servers) == 0 {
		return nil, fmt.Errorf("the resolvers returned no NS record for %s: check the zone's name, or set \"resolvers\" or \"nameservers\"", zone)
	}
	return servers, nil
}

// addresses returns the IPv4 and IPv6 addresses of a name server. A failed lookup only leaves its addresses out.
func (c *Client) addresses(ctx context.Context, host string) (all []string) {
	for _, kind := range []uint16{dns.TypeA, dns.TypeAAAA} {
		answers, _ := c.resolve(ctx, host, kind) // a server without an address is reported as silent
		for _, rr := range answers {
			switch rr := rr.(type) {
			case *dns.A:
				all = append(all, net.JoinHostPort(rr.A.String(), "53"))
			case *dns.AAAA:
				all = append(all, net.JoinHostPort(rr.AAAA.String(), "53"))
			}
		}
	}
	return all
}
