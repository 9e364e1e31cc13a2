package dns01

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/holt-project/holt/server/objects/acmestate"
)

const (
	// ttl is the lowest that Cloudflare accepts.
	ttl           = time.Minute
	changeTimeout = 15 * time.Second
)

// Record is one value of a TXT record. Its names have no final dot.
type Record struct {
	Zone  string `json:"zone"`
	Name  string `json:"name"`
	Value string `json:"value"`
}

// Client works with one version of the settings.
type Client struct {
	settings acmestate.DNS
	// exchange and web send DNS and HTTP requests. Tests replace them.
	exchange exchanger
	web      http.RoundTripper
}

// New returns a client.
func New(settings acmestate.DNS) *Client { return &Client{settings, exchange, http.DefaultTransport} }

// Add writes the record.
func (c *Client) Add(ctx context.Context, r Record) error { return c.change(ctx, r, true) }

// Remove deletes the record.
func (c *Client) Remove(ctx context.Context, r Record) error { return c.change(ctx, r, false) }

func (c *Client) change(ctx context.Context, r Record, add bool) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	switch zone := c.settings.Zones[r.Zone]; {
	case zone.RFC2136 != nil:
		return c.update(ctx, zone.RFC2136, r, add)
	case zone.Cloudflare != nil:
		return c.callCloudflare(ctx, zone.Cloudflare, r, add)
	}
	return fmt.Errorf("the zone %s is not in the DNS-01 settings", r.Zone)
}
