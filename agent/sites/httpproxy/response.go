package httpproxy

import (
	"context"
	"io"
	"net/http"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

// response is an endpoint's response. It follows the outcome of the request while the body is read, and counts it when it is
// closed. So callers must use its Read and close, and not those of Body.
type response struct {
	*http.Response
	endpoint *endpoint
	request  *outbound
	ctx      context.Context    // of the attempt
	cancel   context.CancelFunc // of ctx; may be nil
	// outcome is final once the body has ended, or the caller has stopped reading it.
	outcome nodestats.Outcome
	// owesGRPCStatus is set if the trailers will say how the call has ended.
	owesGRPCStatus bool
}

func (r *response) Read(p []byte) (int, error) {
	n, err := r.Body.Read(p)
	if err != nil {
		r.outcome = r.outcomeAtEnd(err)
	}
	return n, err
}

// close ends the request. It must be called once.
func (r *response) close() {
	r.Body.Close()
	r.end()
}

func (r *response) end() {
	if r.cancel != nil {
		r.cancel()
	}
	r.endpoint.endRequest(r.outcome)
}

// discard reads a short response to its end, so that the connection can be used again, and closes it.
func (r *response) discard() {
	io.CopyN(io.Discard, r, maxReplay) // after an error, the connection is just not reused
	r.close()
}
