package dns01

import (
	"context"
	"fmt"
	"time"

	"github.com/miekg/dns"
)

const (
	queryTimeout = 3 * time.Second
	// udpSize is small enough to avoid fragmentation on any network.
	udpSize = 1232
)

type exchanger func(ctx context.Context, client *dns.Client, m *dns.Msg, server string) (*dns.Msg, error)

// exchange sends one message and waits for the reply. It closes the connection when ctx is canceled, because the library
// only observes deadlines.
func exchange(ctx context.Context, client *dns.Client, m *dns.Msg, server string) (*dns.Msg, error) {
	conn, err := client.DialContext(ctx, server)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	reply, _, err := client.ExchangeWithConnContext(ctx, m, conn)
	return reply, err
}

// query sends a query over UDP, and retries over TCP if that fails or the answer is truncated. Only the error of the last
// attempt is returned. An error code in the reply is an error too, except for NXDOMAIN. Do not use the reply on error.
func (c *Client) query(ctx context.Context, server, name string, kind uint16, recursive bool) (*dns.Msg, error) {
	m := new(dns.Msg).SetQuestion(dns.Fqdn(name), kind).SetEdns0(udpSize, false)
	m.RecursionDesired = recursive
	reply, err := c.exchange(ctx, &dns.Client{Timeout: queryTimeout}, m, server)
	if err != nil || reply.Truncated {
		reply, err = c.exchange(ctx, &dns.Client{Net: "tcp", Timeout: queryTimeout}, m, server)
	}
	if err == nil && reply.Rcode != dns.RcodeSuccess && reply.Rcode != dns.RcodeNameError {
		err = fmt.Errorf("%s returned %s", server, dns.RcodeToString[reply.Rcode])
	}
	return reply, err
}
