package httpproxy

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

// rejectAs is like reject, and also records the proxy's reason, so that holt status does not blame the program.
func (r *request) rejectAs(outcome nodestats.Outcome, status int, reason string) {
	r.outcome = outcome
	r.reject(status, reason)
}

// wasAbandoned reports whether the client has gone or has broken off its body, or the proxy is shutting down. The endpoint is
// not to blame for the errors that follow.
func wasAbandoned(ctx context.Context, o *outbound) bool {
	return errors.Is(ctx.Err(), context.Canceled) || o.body.broken()
}

// outcomeOfAttempt classifies an attempt that got no response.
func outcomeOfAttempt(ctx context.Context, o *outbound, err error) nodestats.Outcome {
	if wasAbandoned(ctx, o) {
		return nodestats.Abandoned
	}
	return outcomeOfError(err)
}

// classifyHead sets the outcome that the request has unless its body changes it.
func (r *response) classifyHead() {
	if r.StatusCode != http.StatusOK {
		r.outcome = nodestats.OutcomeOf(r.StatusCode)
	} else if status := first(r.Header, "Grpc-Status"); status != "" { // a trailers-only response
		r.outcome = outcomeOfGRPC(status)
	} else {
		r.owesGRPCStatus = hasGRPCType(r.Header)
	}
}

// outcomeAtEnd classifies a response whose body has ended with err.
func (r *response) outcomeAtEnd(err error) nodestats.Outcome {
	// A stream may be silent on purpose, and a slow client can use up the route's time for the whole request.
	isIdleStream := r.ContentLength < 0 && errors.Is(err, os.ErrDeadlineExceeded)
	switch {
	case err == io.EOF && r.owesGRPCStatus:
		return outcomeOfGRPC(first(r.Trailer, "Grpc-Status"))
	case err == io.EOF, r.outcome.IsFailure(), wasAbandoned(r.ctx, r.request), isIdleStream, r.ctx.Err() != nil:
		return r.outcome
	}
	return nodestats.BrokenBody
}

// outcomeOfGRPC classifies the status of a gRPC call. The codes that blame the server are those of OpenTelemetry's conventions,
// except that a call to an unknown method is like a request for an unknown path.
func outcomeOfGRPC(status string) nodestats.Outcome {
	switch status {
	case "2", "4", "13", "14", "15": // UNKNOWN, DEADLINE_EXCEEDED, INTERNAL, UNAVAILABLE, DATA_LOSS
		return nodestats.GRPCFailed
	case "": // clients report a missing status as UNKNOWN or INTERNAL
		return nodestats.GRPCFailed
	case "12": // UNIMPLEMENTED
		return nodestats.NotFound
	}
	return ""
}

// outcomeOfError classifies an error that kept a request from getting the backend's response.
func outcomeOfError(err error) nodestats.Outcome {
	operation, isOperation := errors.AsType[*net.OpError](err)
	_, isNotTLS := errors.AsType[tls.RecordHeaderError](err)
	_, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, wasOvertaken := errors.AsType[overtakenError](err)
	switch {
	case errors.Is(err, errAuthFailed):
		return nodestats.AuthFailed
	case errors.Is(err, errInvalidBackend):
		return nodestats.Misconfigured
	case errors.Is(err, errNoEndpoints):
		return nodestats.NoEndpoint
	case errors.Is(err, errHeadTooLarge):
		return nodestats.HeadersTooLarge
	case errors.Is(err, syscall.ECONNREFUSED):
		return nodestats.ConnectionRefused
	case isDeadHost(err), wasOvertaken, isOperation && operation.Op == "dial":
		return nodestats.Unreachable
	case isTimeout(err):
		return nodestats.Timeout
	case isNotTLS, isUntrusted, isOperation && operation.Op == "remote error": // the last is a TLS alert
		return nodestats.TLSFailed
	}
	return nodestats.BadResponse
}

// markRedirectLoop sets the outcome of a response that sends a browser to the URL that it has just asked for. A response that
// sets a cookie does not count, because the next request will differ.
func (r *request) markRedirectLoop(answer *response) {
	if answer.StatusCode/100 != 3 || r.in.Method != http.MethodGet || answer.Header["Set-Cookie"] != nil {
		return
	}
	location := first(answer.Header, "Location")
	if strings.TrimPrefix(location, r.origin.scheme+"://"+r.in.Host) == r.target() {
		answer.outcome = nodestats.RedirectLoop
	}
}
