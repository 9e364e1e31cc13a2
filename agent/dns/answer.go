package dns

import (
	"context"
	"math/rand/v2"
	"net/netip"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/holt-project/holt/internal/contract/network/dnssettings"
)

// maxAliases bounds a chain of CNAME records.
const maxAliases = 8

// lookup is the work on one query.
type lookup struct {
	query, reply *dns.Msg
	mayWait      bool
	deferred     bool      // the reply is incomplete, because the lookup would have had to wait
	shuffled     bool      // the records are in random order, so the packed reply must not be cached
	expires      time.Time // when the reply's TTLs change; zero means never
}

// answer sets l.reply to the response to l.query, following CNAME records.
func (s *Server) answer(ctx context.Context, l *lookup) {
	q := l.query
	l.reply = new(dns.Msg).SetReply(q)
	l.reply.RecursionAvailable = true
	opt := q.IsEdns0()
	switch {
	case q.Opcode != dns.OpcodeQuery:
		l.reply.Rcode = dns.RcodeNotImplemented
	case len(q.Question) != 1:
		l.reply.Rcode = dns.RcodeFormatError
	case opt != nil && opt.Version() != 0:
		l.reply.Rcode = dns.RcodeBadVers
	case q.Question[0].Qclass != dns.ClassINET, q.Question[0].Qtype == dns.TypeAXFR, q.Question[0].Qtype == dns.TypeIXFR:
		l.reply.Rcode = dns.RcodeRefused
	default:
		name := strings.ToLower(q.Question[0].Name)
		for range maxAliases {
			name = s.resolve(ctx, l, name)
			if name == "" {
				return
			}
		}
		l.reply.Rcode = dns.RcodeServerFailure
		l.reply.Answer = nil
	}
}

// resolve adds a name's records to the reply. It returns the next name if this name is an alias.
func (s *Server) resolve(ctx context.Context, l *lookup, name string) (next string) {
	labels, inDomain := s.zone.labels(name)
	addr, isReverse := parseReverse(name)
	isInternalAddr := isReverse && s.cfg.Internal != nil && s.cfg.Internal(addr)
	internal := inDomain || isInternalAddr
	if internal && !s.zone.isSynced() { // clients would cache an NXDOMAIN
		l.reply.Rcode = dns.RcodeServerFailure
		return ""
	}

	var set recordSet
	service := s.zone.serviceOf(labels)
	switch {
	case service != nil:
		l.deferred = !l.mayWait && service.isSlow(labels[3:])
		if l.deferred {
			return ""
		}
		set = service.find(name, labels[3:], l.query.Question[0].Qtype)
	case inDomain:
		set = s.zone.find(name, labels)
	case isReverse:
		set = s.zone.findReverse(name, addr)
	}

	if !internal && !set.exists {
		l.deferred = !s.awaitSettings(ctx, l.mayWait)
		if l.deferred {
			return ""
		}
		f := s.forwarder.Load()
		set = findCustom(f.settings, name, addr)
		if !set.exists {
			l.forward(ctx, f, name)
			return ""
		}
	}

	next, found := l.add(set)
	if !found {
		l.reply.Ns = []dns.RR{s.zone.soa()}
	}
	return next
}

// findCustom looks up a name in the administrator's entries. addr is valid only if name is a reverse name.
func findCustom(settings *dnssettings.Settings, name string, addr netip.Addr) recordSet {
	if target, ok := settings.Reverse[addr]; ok {
		return setOf(&dns.PTR{Hdr: header(name, dns.TypePTR), Ptr: target})
	}
	return findEntry(settings, name)
}

// add puts the records of the query's type into the reply.
func (l *lookup) add(set recordSet) (alias string, found bool) {
	qtype := l.query.Question[0].Qtype
	l.reply.Authoritative = true
	if !set.exists {
		l.reply.Rcode = dns.RcodeNameError
	}
	var records []dns.RR
	for _, rr := range set.records {
		if rr.Header().Rrtype == qtype || qtype == dns.TypeANY {
			records = append(records, rr)
		} else if cname, ok := rr.(*dns.CNAME); ok {
			records = append(records, rr)
			alias = cname.Target
		}
	}
	if len(records) > 1 && (qtype == dns.TypeA || qtype == dns.TypeAAAA) { // most clients take the first address
		l.shuffled = true
		rand.Shuffle(len(records), func(i, j int) { records[i], records[j] = records[j], records[i] })
	}
	l.reply.Answer = append(l.reply.Answer, records...)
	if qtype == dns.TypeSRV {
		l.reply.Extra = set.extra
	}
	return alias, len(records) > 0
}

// forward completes the reply from the cache or from a resolver.
func (l *lookup) forward(ctx context.Context, f *forwarder, name string) {
	opt := l.query.IsEdns0()
	q := question{
		name:             name,
		qtype:            l.query.Question[0].Qtype,
		dnssec:           opt != nil && opt.Do(),
		checkingDisabled: l.query.CheckingDisabled,
	}
	r, ok := f.cache.get(q.key())
	if !ok {
		l.deferred = !l.mayWait
		if l.deferred {
			return
		}
		r = f.fetch(ctx, q)
	}

	age := time.Since(r.received).Truncate(time.Second)
	l.expires = r.received.Add(min(age+time.Second, r.lifetime))
	l.reply.Rcode = r.msg.Rcode
	l.reply.Authoritative = false
	l.reply.AuthenticatedData = r.msg.AuthenticatedData && len(l.reply.Answer) == 0 && (q.dnssec || l.query.AuthenticatedData)
	l.reply.Answer = append(l.reply.Answer, aged(r.msg.Answer, age)...)
	l.reply.Ns = aged(r.msg.Ns, age)
	l.reply.Extra = aged(r.msg.Extra, age)
}

// aged returns copies of the records with the TTLs that they have left.
func aged(records []dns.RR, age time.Duration) []dns.RR {
	copies := make([]dns.RR, len(records))
	for i, rr := range records {
		copies[i] = dns.Copy(rr)
		copies[i].Header().Ttl -= min(rr.Header().Ttl, uint32(age/time.Second))
	}
	return copies
}
