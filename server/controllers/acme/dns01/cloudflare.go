package dns01

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/libdns/cloudflare"
	"github.com/libdns/libdns"

	"github.com/holt-project/holt/server/objects/acmestate"
)

const maxResponse = 1 << 20

func (c *Client) callCloudflare(ctx context.Context, s *acmestate.Cloudflare, r Record, add bool) (err error) {
	web := &watchedClient{next: c.web}
	provider := &cloudflare.Provider{APIToken: s.Token, HTTPClient: web}
	records := []libdns.Record{libdns.TXT{Name: libdns.RelativeName(r.Name, r.Zone), Text: r.Value, TTL: ttl}}
	if add {
		_, err = provider.AppendRecords(ctx, r.Zone, records)
		if err != nil && isDuplicate(err) {
			return nil
		}
	} else {
		_, err = provider.DeleteRecords(ctx, r.Zone, records)
	}
	if err = cmp.Or(err, web.failure); err != nil {
		return fmt.Errorf("the API of Cloudflare: %s; the token needs Zone:Read and DNS:Edit for %s", strings.ReplaceAll(err.Error(), s.Token, "…"), r.Zone)
	}
	return nil
}

// isDuplicate recognizes Cloudflare's two codes for a record that exists. The library has no types of errors.
func isDuplicate(err error) bool {
	return strings.Contains(err.Error(), "Code:81057 ") || strings.Contains(err.Error(), "Code:81058 ")
}

// watchedClient bounds responses, and notes a failed request. The library takes a failed search for a missing record.
type watchedClient struct {
	next    http.RoundTripper
	failure error
}

func (w *watchedClient) Do(req *http.Request) (*http.Response, error) {
	resp, err := w.next.RoundTrip(req)
	if err != nil {
		w.failure = err
		return nil, err
	}
	if resp.StatusCode >= http.StatusMultipleChoices {
		w.failure = fmt.Errorf("HTTP %d", resp.StatusCode)
	}
	resp.Body = http.MaxBytesReader(nil, resp.Body, maxResponse)
	return resp, nil
}
