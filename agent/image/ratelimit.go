package image

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/holt-project/holt/internal/backoff"
)

// maxRetryAfter is the longest Retry-After that a pull waits for. Longer waits are left to the pod's backoff.
const maxRetryAfter = 30 * time.Second

// errRateLimited means that a registry answered 429, and that another attempt now would only count against its limit.
var errRateLimited = errors.New("429 Too Many Requests")

// rateLimitRetry repeats a request that was answered with 429, no sooner than Retry-After allows.
type rateLimitRetry struct {
	next  http.RoundTripper
	retry backoff.Policy // the shortest delays; Retry-After may ask for longer ones
}

// RoundTrip repeats a request that gets status 429. It gives up with errRateLimited after the last attempt, or if the
// registry asks for too long a wait.
func (r rateLimitRetry) RoundTrip(req *http.Request) (*http.Response, error) {
	for n := 1; ; n++ {
		resp, err := r.next.RoundTrip(req)
		if err != nil || resp.StatusCode != http.StatusTooManyRequests {
			return resp, err
		}
		_ = resp.Body.Close() // the status and the header say enough
		requested := retryAfter(resp.Header.Get("Retry-After"))
		if n >= attempts || requested > maxRetryAfter {
			when := "later"
			if requested > 0 {
				when = "in " + requested.Round(time.Second).String()
			}
			return nil, fmt.Errorf("%w from %s; try again %s, or use a pull secret or a mirror", errRateLimited, req.URL.Host, when)
		}
		if err := sleepWithJitter(req.Context(), max(requested, r.retry.After(n))); err != nil {
			return nil, err
		}
		if req.GetBody != nil { // a request for a token may be a POST
			req = req.Clone(req.Context())
			if req.Body, err = req.GetBody(); err != nil {
				return nil, err
			}
		}
	}
}

// retryAfter parses the header, which holds seconds or a date. A missing or malformed header gives 0.
func retryAfter(value string) time.Duration {
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil {
		return time.Duration(seconds) * time.Second
	}
	if date, err := http.ParseTime(value); err == nil {
		return time.Until(date)
	}
	return 0
}
