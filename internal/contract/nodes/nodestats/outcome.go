package nodestats

import (
	"maps"
	"net/http"
	"slices"
	"strconv"
)

// Outcome says why a request was not served. It is either the status that the program sent, such as "403", or one of the
// proxy's own reasons below. The values are part of the wire format.
type Outcome string

// The reasons for which the proxy sends a 5xx status.
const (
	NoEndpoint        Outcome = "no-endpoint"
	ConnectionRefused Outcome = "refused"
	Unreachable       Outcome = "unreachable"
	Timeout           Outcome = "timeout"
	TLSFailed         Outcome = "tls"
	HeadersTooLarge   Outcome = "headers-too-large"
	BadResponse       Outcome = "bad-response"
	AuthFailed        Outcome = "auth-failed"
	RateLimited       Outcome = "rate-limited"
	Overloaded        Outcome = "overloaded"
	Misconfigured     Outcome = "misconfigured"
	OtherFailure      Outcome = "5xx"
)

// The failures that follow a status below 500.
const (
	// BrokenBody means that the program's response ended before its body did.
	BrokenBody Outcome = "broken-body"
	// GRPCFailed means that a gRPC call ended with a status that blames the server.
	GRPCFailed Outcome = "grpc-error"
)

// The outcomes that do not count as failures, because a client may be at fault.
const (
	// NotFound also stands for the gRPC status UNIMPLEMENTED.
	NotFound      Outcome = "404"
	Unauthorized  Outcome = "401"
	NoRoute       Outcome = "no-route"
	SourceDenied  Outcome = "source-denied"
	WrongPassword Outcome = "wrong-password"
	AuthDenied    Outcome = "auth-denied"
	BodyTooLarge  Outcome = "body-too-large"
	// Abandoned means that the client disconnected before the program responded.
	Abandoned Outcome = "abandoned"
	// RedirectLoop means that the program redirected a request to its own URL.
	RedirectLoop   Outcome = "redirect-loop"
	OtherRejection Outcome = "4xx"
)

var (
	failures = []Outcome{NoEndpoint, ConnectionRefused, Unreachable, Timeout, TLSFailed, HeadersTooLarge, BadResponse, AuthFailed,
		RateLimited, Overloaded, Misconfigured, OtherFailure, BrokenBody, GRPCFailed, "500", "502", "503", "504"}
	rejections = []Outcome{NotFound, Unauthorized, NoRoute, SourceDenied, WrongPassword, AuthDenied, BodyTooLarge, Abandoned, RedirectLoop,
		OtherRejection, "400", "403", "405", "413", "421", "429"}
)

// OutcomeOf returns the outcome of a response with the given status, or "" unless that is an error.
func OutcomeOf(status int) Outcome {
	if status < http.StatusBadRequest || status/100 > 5 {
		return ""
	}
	exact := Outcome(strconv.Itoa(status))
	switch {
	case exact.IsKnown():
		return exact
	case status < http.StatusInternalServerError:
		return OtherRejection
	}
	return OtherFailure
}

// IsFailure reports whether the program or the proxy is to blame for the outcome.
func (o Outcome) IsFailure() bool { return slices.Contains(failures, o) }

// IsRejection reports whether the outcome is a known one that is not a failure.
func (o Outcome) IsRejection() bool { return slices.Contains(rejections, o) }

// IsKnown reports whether this version knows the outcome.
func (o Outcome) IsKnown() bool { return o.IsFailure() || o.IsRejection() }

// Outcomes counts requests by their outcome.
type Outcomes map[Outcome]uint64

// Add adds the other counts. It leaves out the outcomes that this version does not know, which also bounds the map.
func (all *Outcomes) Add(other Outcomes) {
	for outcome, count := range other {
		if !outcome.IsKnown() {
			continue
		}
		if *all == nil {
			*all = Outcomes{}
		}
		(*all)[outcome] += count
	}
}

// Sum returns the number of requests whose outcome matches.
func (all Outcomes) Sum(matches func(Outcome) bool) (sum uint64) {
	for outcome, count := range all {
		if matches(outcome) {
			sum += count
		}
	}
	return sum
}

// Commonest returns the most frequent of the matching outcomes, or "".
func (all Outcomes) Commonest(matches func(Outcome) bool) (commonest Outcome) {
	for _, outcome := range slices.Sorted(maps.Keys(all)) {
		if matches(outcome) && all[outcome] > all[commonest] {
			commonest = outcome
		}
	}
	return commonest
}
