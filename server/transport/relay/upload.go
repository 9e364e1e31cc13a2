package relay

import (
	"context"
	"net/http"

	"github.com/holt-project/holt/server/transport/forward"
)

// endingUpload returns a transport for relaying r whose response ends even if the client has not finished its upload.
// forward.CancelOnClose explains the deadlock that this avoids.
func endingUpload(r *http.Request, transport http.RoundTripper) http.RoundTripper {
	// Only HTTP/2 has the deadlock, and an upgrade needs the transport's own dialer.
	if r.ProtoMajor < 2 || r.ContentLength == 0 {
		return transport
	}
	return uploadTransport{next: transport}
}

type uploadTransport struct{ next http.RoundTripper }

func (t uploadTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancel(r.Context())
	response, err := t.next.RoundTrip(r.WithContext(ctx))
	if err != nil {
		cancel()
		return nil, err
	}
	forward.CancelOnClose(response, cancel)
	return response, nil
}
