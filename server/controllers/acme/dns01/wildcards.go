package dns01

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

// Wildcards asks the authoritative servers which names depend on a wildcard record. It is not safe for concurrent use.
type Wildcards struct {
	client *Client
	// addresses has the name servers of each zone. A server that has answered comes first, so a silent one delays only one query.
	addresses map[string][]string
}

// Wildcards returns a value that is meant for the records of one order.
func (c *Client) Wildcards() *Wildcards { return &Wildcards{c, map[string][]string{}} }

// HiddenBy returns the names that would lose their addresses if the record were added, from the shortest to the longest.
// The names below them would lose their addresses too.
//
// A record causes all names above it to exist, and a wildcard answers neither for a name that exists nor for the names
// below that one (RFC 4592, section 2.2).
func (w *Wildcards) HiddenBy(ctx context.Context, r Record) ([]string, error) {
	var hidden []string
	for name := parentOf(r.Name); strings.HasSuffix(name, "."+r.Zone); name = parentOf(name) {
		synthesized, err := w.synthesized(ctx, r.Zone, name)
		if err != nil {
			return nil, err
		}
		if !synthesized {
			break
		}
		hidden = slices.Insert(hidden, 0, name)
	}
	if len(hidden) == 0 {
		return nil, nil
	}
	keepsAnswering, err := w.keepsAnswering(ctx, r.Zone)
	if err != nil || keepsAnswering {
		return nil, err
	}
	return hidden, nil
}

func parentOf(name string) string {
	_, parent, _ := strings.Cut(name, ".")
	return parent
}

// synthesized reports whether a name does not exist, and gets its address from a wildcard above it.
//
// The answer for the name itself looks the same either way, so the query is for a name below *.NAME. If NAME exists, no
// wildcard matches that name, not even *.NAME (RFC 4592, section 2.2.1).
func (w *Wildcards) synthesized(ctx context.Context, zone, name string) (bool, error) {
	for _, kind := range []uint16{dns.TypeA, dns.TypeAAAA} {
		answers, err := w.ask(ctx, zone, "x.*."+name, kind)
		if err != nil {
			return false, err
		}
		if len(answers) > 0 { // an address, or a CNAME
			return true, nil
		}
	}
	return false, nil
}

// keepsAnswering reports whether the zone's servers depart from RFC 4592, and apply a wildcard to a name that exists only
// because of the records below it.
func (w *Wildcards) keepsAnswering(ctx context.Context, zone string) (bool, error) {
	if w.client.settings.Zones[zone].Cloudflare == nil {
		// The zone's own name certainly exists, so a server that fails the test for it ignores which names exist.
		return w.synthesized(ctx, zone, zone)
	}
	// Cloudflare documents that its standard name servers keep answering, and that its advanced ones follow the RFC.
	answers, err := w.ask(ctx, zone, zone, dns.TypeNS)
	if err != nil {
		return false, err
	}
	isOtherServer := func(rr dns.RR) bool {
		ns, ok := rr.(*dns.NS)
		return !ok || !dns.IsSubDomain("ns.cloudflare.com.", ns.Ns)
	}
	return len(answers) > 0 && !slices.ContainsFunc(answers, isOtherServer), nil
}

// ask returns the answer of the first authoritative server that has one. If all fail, it returns the last error.
func (w *Wildcards) ask(ctx context.Context, zone, name string, kind uint16) ([]dns.RR, error) {
	if w.addresses[zone] == nil {
		servers, err := w.client.nameservers(ctx, zone)
		if err != nil {
			return nil, err
		}
		for _, server := range slices.Sorted(maps.Keys(servers)) {
			w.addresses[zone] = append(w.addresses[zone], servers[server]...)
		}
	}
	addresses := w.addresses[zone]
	err := errors.New("the resolvers returned no address for them")
	for i, address := range addresses {
		var reply *dns.Msg
		reply, err = w.client.query(ctx, address, name, kind, false)
		if err == nil {
			addresses[0], addresses[i] = addresses[i], addresses[0]
			return reply.Answer, nil
		}
	}
	return nil, fmt.Errorf("the name servers of %s did not answer a query for wildcard records: %w", zone, err)
}
