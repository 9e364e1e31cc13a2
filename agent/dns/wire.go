package dns

import (
	"context"
	"encoding/binary"

	"github.com/miekg/dns"
)

// idSize is the length of the ID with which every message begins.
const idSize = 2

// parse returns the query in a message. For an unacceptable query it returns the error response instead, and for a
// message that must be ignored it returns neither.
func parse(message []byte) (q, rejection *dns.Msg) {
	var header dns.Header
	if _, err := binary.Decode(message, binary.BigEndian, &header); err != nil {
		return nil, nil
	}
	rejection = &dns.Msg{MsgHdr: dns.MsgHdr{Id: header.Id, Response: true, Rcode: dns.RcodeFormatError}}
	switch dns.DefaultMsgAcceptFunc(header) {
	case dns.MsgIgnore: // answering an answer could loop forever
		return nil, nil
	case dns.MsgRejectNotImplemented:
		rejection.Opcode = int(header.Bits >> 11 & 0xf)
		rejection.Rcode = dns.RcodeNotImplemented
	case dns.MsgAccept:
		q = new(dns.Msg)
		if q.Unpack(message) == nil {
			return q, nil
		}
	}
	return nil, rejection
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
		s.log.Debug("cannot encode a DNS answer", "error", err)
		l.reply.Rcode = dns.RcodeServerFailure
		l.reply.Answer = nil
		l.reply.Ns = nil
		l.reply.Extra = nil
		packed, _ = l.reply.Pack() // if this fails too, packed is nil and there is no answer
	}
	return packed
}

// fit truncates a reply to the size that the client can take.
func fit(reply, q *dns.Msg, udp bool) {
	if opt := q.IsEdns0(); opt != nil {
		reply.SetEdns0(maxUDPSize, opt.Do())
	}
	size := dns.MaxMsgSize
	if udp {
		size = dns.MinMsgSize
		if opt := q.IsEdns0(); opt != nil {
			size = min(max(int(opt.UDPSize()), dns.MinMsgSize), maxUDPSize)
		}
	}
	needed := len(reply.Answer) + len(reply.Ns)
	reply.Truncate(size)
	reply.Truncated = len(reply.Answer)+len(reply.Ns) < needed // additional records are optional (RFC 2181, 9)
}
