package dns01

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/libdns/cloudflare"
	"github.com/libdns/libdns"

	"github.com/holt-project/holt/server/objects/acmestate"
)

const maxResponse = 1 << 20

// callCloudflare adds or removes a record. Adding one that already exists is not an error. Other errors are not wrapped,
// because their text may contain the token.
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
	// The call also counts as failed if one of its HTTP requests failed and the library did not report that.
	if err == nil {
		err = web.failure
	}
	if err != nil {
		redacted := strings.ReplaceAll(err.Error(), s.Token, "…")
		return fmt.Errorf("the Cloudflare API call failed: %s; the token needs Zone:Read and DNS:Edit for %s", redacted, r.Zone)
	}
	return nil
}

// isDuplicate recognizes Cloudflare's two error codes for a record that already exists. It has to match the text, because
// the library has no typed errors.
func isDuplicate(err error) bool {
	return strings.Contains(err.Error(), "Code:81057 ") || strings.Contains(err.Error(), "Code:81058 ")
}

// watchedClient limits the size of responses, and remembers a failed request. Without it, a removal could appear to
// succeed, because the library treats a failed search as a missing record.
type watchedClient struct {
	next    http.RoundTripper
	failure error
}

// Do sends a request. It remembers a failure or an error status in w.failure, which callCloudflare checks after the library
// returns. A response with an error status is still returned without an error.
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
