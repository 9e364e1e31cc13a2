package relay

import (
	"io"
	"net/http"
)

// endingUpload returns a transport for relaying r that stops reading r's body once the response is over.
//
// A target may respond before it has read the whole body. Go's HTTP/2 client then stops its upload without ending it, and
// waits for the end of the response. Meanwhile, ReverseProxy closes the target's response, which waits for the pending read
// of r's body. Neither would ever continue, because ReverseProxy keeps the transport from closing that body.
func endingUpload(r *http.Request, transport http.RoundTripper) http.RoundTripper {
	// With HTTP/1, Close does not interrupt a read, and an upgrade needs the transport's own dialer.
	if r.ProtoMajor < 2 || r.ContentLength == 0 {
		return transport
	}
	return uploadTransport{next: transport, upload: r.Body}
}

type uploadTransport struct {
	next   http.RoundTripper
	upload io.Closer
}

func (t uploadTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	response.Body = uploadResponse{ReadCloser: response.Body, upload: t.upload}
	return response, nil
}

type uploadResponse struct {
	io.ReadCloser
	upload io.Closer
}

func (r uploadResponse) Close() error {
	_ = r.upload.Close() // it only interrupts a read
	return r.ReadCloser.Close()
}
