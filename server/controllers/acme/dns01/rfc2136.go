package dns01

import (
	"context"
	"fmt"
	"time"

	"github.com/miekg/dns"

	"github.com/holt-project/holt/server/objects/acmestate"
)

// clockSkew is the difference of clocks, in seconds, that RFC 8945 recommends to allow.
const clockSkew = 300

// update sends a dynamic update. The server ignores a value that it has already, and the removal of a missing value.
func (c *Client) update(ctx context.Context, s *acmestate.RFC2136, r Record, add bool) error {
	m := new(dns.Msg).SetUpdate(dns.Fqdn(r.Zone))
	txt := []dns.RR{&dns.TXT{Hdr: dns.RR_Header{Name: dns.Fqdn(r.Name), Rrtype: dns.TypeTXT, Ttl: uint32(ttl.Seconds())}, Txt: []string{r.Value}}}
	if add {
		m.Insert(txt)
	} else {
		m.Remove(txt)
	}
	key := dns.CanonicalName(s.KeyName)
	m.SetTsig(key, dns.Fqdn(s.Algorithm), clockSkew, time.Now().Unix())
	reply, err := c.exchange(ctx, &dns.Client{Net: "tcp", Timeout: changeTimeout, TsigSecret: map[string]string{key: s.Secret}}, m, s.Server)
	if reply == nil || reply.Rcode == dns.RcodeSuccess {
		return err
	}
	code := reply.Rcode
	advice := "check that it is the primary of the zone, and lets the key update this TXT record"
	switch signature := reply.IsTsig(); {
	case signature == nil || signature.Error == dns.RcodeSuccess:
	case signature.Error == dns.RcodeBadTime:
		code = dns.RcodeBadTime
		advice = "its clock differs from the leader's"
	default:
		code = int(signature.Error)
		advice = "check key-name, key-algorithm and key-secret"
	}
	return fmt.Errorf("%s answers %s: %s", s.Server, dns.RcodeToString[code], advice)
}
