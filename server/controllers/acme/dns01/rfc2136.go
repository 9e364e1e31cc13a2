package dns01

import (
	"context"
	"fmt"
	"time"

	"github.com/miekg/dns"

	"github.com/holt-project/holt/server/objects/acmestate"
)

// clockSkew is the clock difference to tolerate, in seconds, as recommended by RFC 8945.
const clockSkew = 300

// update sends a dynamic update. Adding a value that already exists, or removing one that does not, is not an error.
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
	client := &dns.Client{Net: "tcp", Timeout: changeTimeout, TsigSecret: map[string]string{key: s.Secret}}
	reply, err := c.exchange(ctx, client, m, s.Server)
	// A reply with an error code takes precedence over err, because it says more about the cause.
	if reply == nil || reply.Rcode == dns.RcodeSuccess {
		return err
	}
	code := reply.Rcode
	advice := "check that this name server is the zone's primary server, and that it allows the key to update this TXT record"
	switch signature := reply.IsTsig(); {
	case signature == nil || signature.Error == dns.RcodeSuccess:
	case signature.Error == dns.RcodeBadTime:
		code = dns.RcodeBadTime
		advice = "the name server's clock is out of sync with the cluster leader's clock"
	default:
		code = int(signature.Error)
		advice = "check key-name, key-algorithm and key-secret"
	}
	return fmt.Errorf("%s returned %s: %s", s.Server, dns.RcodeToString[code], advice)
}
