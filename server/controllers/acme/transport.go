package acme

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"
)

const (
	maxResponse = 1 << 20
	// maxRetryAfter is the longest window of Let's Encrypt's limits.
	maxRetryAfter = 7 * 24 * time.Hour
)

// reply holds the parts of the CA's last response that the library does not return. One attempt owns it.
type reply struct {
	status     int
	retryAfter time.Time
}

// rateLimited reports whether the CA has asked the client to come back later.
func (r *reply) rateLimited() bool {
	if r.status == http.StatusTooManyRequests {
		return true
	}
	return r.status >= http.StatusBadRequest && r.retryAfter.After(time.Now())
}

type replyKey struct{}

func withReply(ctx context.Context, r *reply) context.Context {
	return context.WithValue(ctx, replyKey{}, r)
}

// transport limits the size of responses and fills in the reply in the request's context. It also blocks the library's
// own retries while a Retry-After is in effect.
type transport struct{ next http.RoundTripper }

func (t transport) RoundTrip(req *http.Request) (*http.Response, error) {
	last, ok := req.Context().Value(replyKey{}).(*reply)
	switch {
	case !ok:
		return nil, errors.New("the request is not part of a certificate attempt")
	case req.URL.Scheme != "https":
		return nil, errors.New("the CA returned a URL that does not use https")
	case last.rateLimited():
		return nil, errors.New("the CA is busy")
	}
	*last = reply{}
	resp, err := t.next.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	*last = reply{resp.StatusCode, parseRetryAfter(resp.Header.Get("Retry-After"), time.Now())}
	resp.Body = http.MaxBytesReader(nil, resp.Body, maxResponse)
	return resp, nil
}

// parseRetryAfter returns the zero time for a missing or invalid header.
func parseRetryAfter(header string, now time.Time) time.Time {
	at, _ := http.ParseTime(header)
	if seconds, err := strconv.ParseUint(header, 10, 32); err == nil || errors.Is(err, strconv.ErrRange) {
		at = now.Add(time.Duration(seconds) * time.Second)
	}
	return earliest(at, now.Add(maxRetryAfter))
}
