package dns

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sync/singleflight"

	"github.com/holt-project/holt/internal/contract/network/dnssettings"
)

const (
	// Clients wait 5 s by default, and that must be enough to try two upstreams.
	forwardTimeout      = 2 * time.Second
	forwardTotalTimeout = 9 * time.Second
	// These limit how long an answer is cached. Negative answers expire sooner, because a missing name is often about to
	// be created.
	maxPositiveTTL = 5 * time.Minute
	maxNegativeTTL = 30 * time.Second
)

// question is the only part of a query that is sent upstream, so one client cannot influence the cached answers that
// others get.
type question struct {
	name                     string
	qtype                    uint16
	dnssec, checkingDisabled bool
}

func (q question) key() []byte {
	return fmt.Appendf(nil, "%d %t %t %s", q.qtype, q.dnssec, q.checkingDisabled, q.name)
}

// response is a resolver's answer. It never changes.
type response struct {
	msg      *dns.Msg
	received time.Time
	lifetime time.Duration
}

// forwarder asks the resolvers of one version of the settings.
type forwarder struct {
	settings  *dnssettings.Settings
	upstreams *upstreams
	enter     func(func() error) error
	log       *slog.Logger
	cache     *cache[response]
	pending   singleflight.Group
	slots     chan struct{} // holds a value for each question in flight
}

func newForwarder(cfg Config, settings *dnssettings.Settings, log *slog.Logger) *forwarder {
	return &forwarder{
		settings:  settings,
		upstreams: newUpstreams(cfg),
		enter:     cfg.Enter,
		log:       log,
		cache:     newCache[response](cacheSize),
		slots:     make(chan struct{}, maxForwards),
	}
}

// fetch asks the resolvers and caches the answer. Identical questions share one request, which also breaks forwarding
// loops.
func (f *forwarder) fetch(ctx context.Context, q question) response {
	r, _, _ := f.pending.Do(string(q.key()), func() (any, error) {
		reply := f.askInTurn(ctx, q)
		return f.store(q, reply), nil
	})
	return r.(response)
}

// store caches an answer for its shortest TTL. A negative answer needs a SOA record for that (RFC 2308, 5).
func (f *forwarder) store(q question, msg *dns.Msg) response {
	msg.Extra = slices.DeleteFunc(msg.Extra, func(rr dns.RR) bool { return rr.Header().Rrtype == dns.TypeOPT })
	r := response{msg: msg, received: time.Now()}
	if msg.Rcode == dns.RcodeSuccess && len(msg.Answer) > 0 {
		r.lifetime = maxPositiveTTL
	}
	for _, rr := range msg.Ns {
		if soa, ok := rr.(*dns.SOA); ok && isFinal(msg) {
			r.lifetime = maxNegativeTTL
			soa.Hdr.Ttl = min(soa.Hdr.Ttl, soa.Minttl)
		}
	}
	records := slices.Concat(msg.Answer, msg.Ns, msg.Extra)
	for _, rr := range records {
		if rr.Header().Ttl > math.MaxInt32 { // RFC 2181, 8
			rr.Header().Ttl = 0
		}
		r.lifetime = min(r.lifetime, time.Duration(rr.Header().Ttl)*time.Second)
	}
	if r.lifetime > 0 {
		const perRecord = 96 // bytes in memory, beyond the encoding
		f.cache.put(q.key(), r, msg.Len()+perRecord*(len(records)+2), r.received.Add(r.lifetime))
	}
	return r
}

// isFinal reports whether an answer settles the question, so that there is no need to try another resolver.
func isFinal(msg *dns.Msg) bool {
	return msg.Rcode == dns.RcodeSuccess || msg.Rcode == dns.RcodeNameError
}

// resolversOf returns the resolvers of the longest stub domain that contains the name, or the default resolvers if there
// is none.
func (f *forwarder) resolversOf(name string) []netip.AddrPort {
	for name != "" {
		if resolvers, ok := f.settings.StubDomains[name]; ok {
			return f.upstreams.list(resolvers)
		}
		_, name, _ = strings.Cut(name, ".")
	}
	return f.upstreams.list(f.settings.Upstreams)
}

// askInTurn tries the resolvers one by one, and returns the first final answer. Without one it returns REFUSED or SERVFAIL.
// It returns SERVFAIL without asking if too many questions are already being forwarded.
func (f *forwarder) askInTurn(ctx context.Context, q question) *dns.Msg {
	failure := &dns.Msg{MsgHdr: dns.MsgHdr{Rcode: dns.RcodeServerFailure}}
	select {
	case f.slots <- struct{}{}:
		defer func() { <-f.slots }()
	default:
		return failure
	}
	ctx, cancel := context.WithTimeout(ctx, forwardTotalTimeout)
	defer cancel()
	for _, resolver := range f.resolversOf(q.name) {
		reply, err := f.ask(ctx, q, resolver)
		f.upstreams.report(resolver, err == nil)
		switch {
		case err != nil:
			f.log.Debug("a resolver did not answer", "resolver", resolver, "error", err)
		case isFinal(reply):
			return reply
		case reply.Rcode == dns.RcodeRefused:
			failure.Rcode = reply.Rcode
		}
	}
	return failure
}

// ask puts the question to one resolver. It falls back to a query without EDNS, and to TCP for a long answer. It returns
// the error of the last exchange, or dns.ErrId if the reply answers another question.
func (f *forwarder) ask(ctx context.Context, q question, resolver netip.AddrPort) (*dns.Msg, error) {
	query := new(dns.Msg).SetQuestion(q.name, q.qtype).SetEdns0(maxUDPSize, q.dnssec)
	query.CheckingDisabled = q.checkingDisabled
	query.AuthenticatedData = true
	reply, err := f.exchange(ctx, "udp", query, resolver)
	if err == nil && (reply.Rcode == dns.RcodeFormatError || reply.Rcode == dns.RcodeNotImplemented) {
		query.Extra = nil
		reply, err = f.exchange(ctx, "udp", query, resolver)
	}
	if reply != nil && reply.Truncated { // a record that was cut in two comes with an error
		reply, err = f.exchange(ctx, "tcp", query, resolver)
	}
	if err == nil && isFinal(reply) && !q.isAnsweredBy(reply) {
		return nil, dns.ErrId
	}
	return reply, err
}

// isAnsweredBy reports whether the message is a response to exactly this question.
func (q question) isAnsweredBy(reply *dns.Msg) bool {
	if !reply.Response || len(reply.Question) != 1 {
		return false
	}
	echoed := reply.Question[0]
	return echoed.Qtype == q.qtype && strings.EqualFold(echoed.Name, q.name)
}

// exchange sends one query and waits for the reply. It uses a new socket each time, so that an attacker who forges
// replies has to guess the port as well as the ID.
func (f *forwarder) exchange(ctx context.Context, network string, query *dns.Msg, resolver netip.AddrPort) (*dns.Msg, error) {
	client := &dns.Client{Net: network, Timeout: forwardTimeout}
	var conn *dns.Conn
	err := f.enter(func() (err error) {
		conn, err = client.DialContext(ctx, resolver.String())
		return err
	})
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() }) // only interrupts the exchange, which then fails
	defer stop()
	reply, _, err := client.ExchangeWithConnContext(ctx, query, conn)
	return reply, err
}
