package acmetest

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// The TSIG key that a NameServer demands for updates.
const (
	KeyName   = "test-key"
	KeySecret = "c2VjcmV0IG9mIHRoZSB0ZXN0"
)

// NameServer answers for all zones, and takes updates by RFC 2136. It is safe for concurrent use.
type NameServer struct {
	Address string
	// RefuseAdding and RefuseRemoving fail updates. Hide leaves TXT records out of answers, as a slow secondary does.
	RefuseAdding, RefuseRemoving, Hide atomic.Bool
	// Hidden counts the answers that left a record out, and Refused the updates that failed.
	Hidden, Refused atomic.Int32

	resolve func(host string) netip.Addr
	mu      sync.Mutex
	records []dns.RR
}

// startNameServer serves until the test ends. resolve gives the answers for A.
func startNameServer(t testing.TB, address netip.Addr, resolve func(host string) netip.Addr) *NameServer {
	listener, packets := listenTwice(t, address)
	s := &NameServer{Address: listener.Addr().String(), resolve: resolve}
	var serving sync.WaitGroup
	for _, server := range []*dns.Server{{Listener: listener}, {PacketConn: packets}} {
		server.Handler = dns.HandlerFunc(s.serve)
		server.TsigSecret = map[string]string{KeyName + ".": KeySecret}
		server.MsgAcceptFunc = func(dns.Header) dns.MsgAcceptAction { return dns.MsgAccept }
		serving.Go(func() { _ = server.ActivateAndServe() }) // until its socket is closed
	}
	t.Cleanup(func() {
		must(t, listener.Close())
		must(t, packets.Close())
		serving.Wait()
	})
	return s
}

// listenTwice finds a port that is free for TCP and UDP.
func listenTwice(t testing.TB, address netip.Addr) (net.Listener, net.PacketConn) {
	for tries := 0; ; tries++ {
		listener, err := net.Listen("tcp", netip.AddrPortFrom(address, 0).String())
		must(t, err)
		packets, err := net.ListenPacket("udp", listener.Addr().String())
		if err == nil || tries == 100 {
			must(t, err)
			return listener, packets
		}
		must(t, listener.Close())
	}
}

// Add adds a line of a zone file.
func (s *NameServer) Add(t testing.TB, line string) {
	rr, err := dns.NewRR(line)
	must(t, err)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.records = append(s.records, rr)
}

// TXT returns the name of each TXT value, sorted.
func (s *NameServer) TXT() (names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, rr := range s.records {
		if rr.Header().Rrtype == dns.TypeTXT {
			names = append(names, rr.Header().Name)
		}
	}
	slices.Sort(names)
	return names
}

func (s *NameServer) serve(w dns.ResponseWriter, m *dns.Msg) {
	if len(m.Question) != 1 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	reply := new(dns.Msg).SetReply(m)
	q := m.Question[0]
	signature := m.IsTsig()
	switch {
	case m.Opcode != dns.OpcodeUpdate:
		reply.Answer = s.answer(q.Name, q.Qtype)
	case signature == nil:
		reply.Rcode = dns.RcodeRefused
	case w.TsigStatus() != nil:
		reply.SetTsig(signature.Hdr.Name, signature.Algorithm, signature.Fudge, time.Now().Unix())
		reply.Rcode = dns.RcodeNotAuth
		reply.IsTsig().Error = dns.RcodeBadSig
	default:
		reply.Rcode = s.update(q.Name, m.Ns)
		reply.SetTsig(signature.Hdr.Name, signature.Algorithm, signature.Fudge, time.Now().Unix())
	}
	_ = w.WriteMsg(reply) // a lost answer fails the test
}

// answer follows CNAMEs, as the CA's resolver would.
func (s *NameServer) answer(name string, kind uint16) (answer []dns.RR) {
	if kind == dns.TypeA {
		if addr := s.resolve(strings.TrimSuffix(name, ".")); addr.IsValid() {
			answer = append(answer, &dns.A{Hdr: dns.RR_Header{Name: name, Rrtype: kind, Class: dns.ClassINET}, A: addr.AsSlice()})
		}
		return answer
	}
	for _, rr := range s.records {
		switch alias, isAlias := rr.(*dns.CNAME); {
		case rr.Header().Name != name:
		case rr.Header().Rrtype == dns.TypeTXT && kind == dns.TypeTXT && s.Hide.Load():
			s.Hidden.Add(1)
		case rr.Header().Rrtype == kind:
			answer = append(answer, rr)
		case isAlias:
			answer = append([]dns.RR{rr}, s.answer(alias.Target, kind)...)
		}
	}
	return answer
}

func (s *NameServer) update(zone string, changes []dns.RR) int {
	for _, rr := range changes {
		add := rr.Header().Class == dns.ClassINET
		if !dns.IsSubDomain(zone, rr.Header().Name) {
			return dns.RcodeNotZone
		}
		if add && s.RefuseAdding.Load() || !add && s.RefuseRemoving.Load() {
			s.Refused.Add(1)
			return dns.RcodeRefused
		}
		rr.Header().Class = dns.ClassINET
		s.records = slices.DeleteFunc(s.records, func(old dns.RR) bool { return dns.IsDuplicate(old, rr) })
		if add {
			s.records = append(s.records, rr)
		}
	}
	return dns.RcodeSuccess
}

// Settings returns the Secret that lets a cluster update the zone. domains is a single line, which becomes the value of
// that key.
func (s *NameServer) Settings(zone, domains string) *corev1.Secret {
	text := fmt.Sprintf("resolvers: [%q]\nzones: {%s: {nameservers: [%[1]q], rfc2136: {server: %[1]q, key-name: %[3]s, key-secret: %s}}}\ndomains: %s",
		s.Address, zone, KeyName, KeySecret, domains)
	return &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: "holt-acme-dns"}, Data: map[string][]byte{"dns.yaml": []byte(text)}}
}
