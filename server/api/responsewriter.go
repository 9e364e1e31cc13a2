package api

import (
	"bufio"
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/holt-project/holt/server/transport/fairness"
	"github.com/holt-project/holt/server/transport/forward"
)

// maxID bounds the IDs that clients choose, in bytes, as in Kubernetes.
const maxID = 64

// requestID returns the ID that the client chose, or a new one.
func requestID(r *http.Request) string {
	if id := r.Header.Get(forward.HeaderAuditID); id != "" && len(id) <= maxID {
		return id
	}
	return uuid.NewString()
}

// responseWriter records the status and size of one response, for metrics and the audit log.
type responseWriter struct {
	http.ResponseWriter
	id    string
	began time.Time
	// series counts the request. It is nil until the request's labels are known.
	series Series
	// code is the response's status, or 0 before the header is written. bytes is the size of the body.
	code  int
	bytes int64
	// audit is nil if the audit policy does not record the request.
	audit *auditRecord
	// seat is the request's place in its gate, while seated is true.
	seat   fairness.Seat
	seated atomic.Bool
	// stream is the context of a counted stream, and nil for other requests.
	stream context.Context
	// watch, unless nil, serves the request once the functions that have checked and routed it have returned.
	watch func()
}

// begin gives a request its ID and starts its clock.
func begin(w http.ResponseWriter, r *http.Request) *responseWriter {
	x := &responseWriter{ResponseWriter: w, id: requestID(r), began: time.Now()} // metrics use the real clock
	w.Header().Set(forward.HeaderAuditID, x.id)
	return x
}

// countIn starts to count the request in the series s.
func (x *responseWriter) countIn(s Series) {
	x.series = s
	s.Began()
}

// end records the request in the metrics and the audit log. It also runs if a panic aborts the response.
func (x *responseWriter) end(m Meter) {
	if x.series == nil {
		x.countIn(m.Series(Traffic{Verb: verbOther}))
	}
	x.series.Ended(x.status(), x.bytes, time.Since(x.began))
	x.audit.complete(x)
}

// status is the code that the client gets.
func (x *responseWriter) status() int {
	if x.code == 0 {
		return http.StatusOK // net/http's status for a handler that writes nothing
	}
	return x.code
}

// WriteHeader records the status code.
func (x *responseWriter) WriteHeader(code int) {
	firstFinalStatus := x.code == 0 && code >= http.StatusOK
	if firstFinalStatus || code == http.StatusSwitchingProtocols {
		x.code = code
		x.audit.started(x)
	}
	x.ResponseWriter.WriteHeader(code)
}

// Write counts the bytes of the response, and keeps them if the audit log needs them.
func (x *responseWriter) Write(p []byte) (int, error) {
	if x.code == 0 {
		x.WriteHeader(http.StatusOK)
	}
	n, err := x.ResponseWriter.Write(p)
	x.bytes += int64(n)
	x.audit.answered(x.code, p[:n])
	return n, err
}

// Unwrap is for http.ResponseController.
func (x *responseWriter) Unwrap() http.ResponseWriter { return x.ResponseWriter }

// Hijack serves handlers that take over the connection without a ResponseController. The relay of an exec or a
// port-forward ignores its context, so an eviction closes the connection.
func (x *responseWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	x.code = http.StatusSwitchingProtocols
	conn, buffered, err := http.NewResponseController(x.ResponseWriter).Hijack()
	if err == nil && x.stream != nil {
		context.AfterFunc(x.stream, func() {
			if fairness.Evicted(x.stream) {
				_ = conn.Close() // fails only if the handler has closed it already
			}
		})
	}
	return conn, buffered, err
}

// Flush implements http.Flusher. FlushError also returns the error.
func (x *responseWriter) Flush() { _ = x.FlushError() }

// FlushError sends the buffered data to the client.
func (x *responseWriter) FlushError() error {
	return http.NewResponseController(x.ResponseWriter).Flush()
}
