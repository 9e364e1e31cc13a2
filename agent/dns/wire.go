package dns

import (
	"context"
	"encoding/binary"

	"github.com/miekg/dns"
)

// idSize is the length of the ID with which every message begins.
const idSize = 2

// parse returns the query in a message. For a message that is no acceptable query it returns the refusal, if any.
func parse(message []byte) (q, refusal *dns.Msg) {
	var header dns.Header
	if _, err := binary.Decode(message, binary.BigEndian, &header); err != nil {
		return nil, nil
	}
	refusal = &dns.Msg{MsgHdr: dns.MsgHdr{Id: header.Id, Response: true, Rcode: dns.RcodeFormatError}}
	switch dns.DefaultMsgAcceptFunc(header) {
	case dns.MsgIgnore: // answering an answer could go on for ever
		return nil, nil
	case dns.MsgRejectNotImplemented:
		refusal.Opcode = int(header.Bits >> 11 & 0xf)
		refusal.Rcode = dns.RcodeNotImplemented
	case dns.MsgAccept:
		q = new(dns.Msg)
		if q.Unpack(message) == nil {
			return q, nil
		}
	}
	return nil, refusal
}

// handle returns the answer to one message, or nil.
func (s *Server) handle(ctx context.Context, l *lookup, message []byte, udp bool) []byte {
	l.query, l.reply = parse(message)
	if l.query != nil {
		s.answer(ctx, l)
		fit(l.reply, l.query, udp)
	}
	if l.reply == nil || l.deferred {
		return nil
	}
	packed, err := l.reply.Pack()
	if err != nil { // as for an externalName with a label of 64 characters
		s.log.Debug("a DNS answer cannot be encoded", "error", err)
		l.reply.Rcode = dns.RcodeServerFailure
		l.reply.Answer = nil
		l.reply.Ns = nil
		l.reply.Extra = nil
		packed, _ = l.reply.Pack()
	}
	return packed
}

// fit truncates a reply to the size that the client can take.
func fit(reply, q *dns.Msg, udp bool) {
	if opt := q.IsEdns0(); opt != nil {
		reply.SetEdns0(udpMost, opt.Do())
	}
	size := dns.MaxMsgSize
	if udp {
		size = dns.MinMsgSize
		if opt := q.IsEdns0(); opt != nil {
			size = min(max(int(opt.UDPSize()), dns.MinMsgSize), udpMost)
		}
	}
	needed := len(reply.Answer) + len(reply.Ns)
	reply.Truncate(size)
	reply.Truncated = len(reply.Answer)+len(reply.Ns) < needed // additional records are optional (RFC 2181, 9)
}
