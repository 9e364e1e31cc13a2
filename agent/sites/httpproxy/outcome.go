package httpproxy

import (
	"cmp"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"strings"
	"syscall"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

// rejectAs is like reject, and also records the proxy's reason, so that holt status does not blame the program.
func (r *request) rejectAs(outcome nodestats.Outcome, status int, reason string) {
	r.ownOutcome = outcome
	r.reject(status, reason)
}

// outcome returns why a finished request was not served, or "".
func (r *request) outcome() nodestats.Outcome {
	if r.status < http.StatusMultipleChoices {
		return ""
	}
	return cmp.Or(r.ownOutcome, nodestats.OutcomeOf(r.status))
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

// redirectsToItself reports whether a response sends a browser to the URL that it has just asked for. A response that sets a
// cookie does not count, because the next request will differ.
func (r *request) redirectsToItself(answer *http.Response) bool {
	if answer.StatusCode/100 != 3 || r.in.Method != http.MethodGet || answer.Header["Set-Cookie"] != nil {
		return false
	}
	location := first(answer.Header, "Location")
	return strings.TrimPrefix(location, r.origin.scheme+"://"+r.in.Host) == r.target()
}
