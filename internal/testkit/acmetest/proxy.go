package acmetest

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"time"
)

// The prefixes of Pebble's paths.
const (
	PathNewAccount  = "/sign-me-up"
	PathNewOrder    = "/order-plz"
	PathOrder       = "/my-order/"
	PathAuthz       = "/authZ/"
	PathChallenge   = "/chalZ/"
	PathFinalize    = "/finalize-order/"
	PathCertificate = "/certZ/"
	PathRenewalInfo = "/draft-ietf-acme-ari-03/renewalInfo/"
)

// Counts are the totals of a CA.
type Counts struct {
	Requests, BadNonces int
	// The rest counts only what Pebble has accepted. Replacements are the orders that name an old certificate.
	Accounts, Orders, Replacements, InvalidOrders, Validations, Certificates int
}

// Counts returns the totals so far.
func (ca *CA) Counts() Counts {
	ca.mu.Lock()
	defer ca.mu.Unlock()
	return ca.counts
}

// Intercept shows each request to f, one at a time. If f returns true, Pebble does not get the request. f may be nil.
func (ca *CA) Intercept(f func(http.ResponseWriter, *http.Request) bool) {
	ca.mu.Lock()
	defer ca.mu.Unlock()
	ca.intercept = f
}

// Problem answers with an ACME error, such as "rateLimited".
func Problem(w http.ResponseWriter, status int, kind string) {
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(status)
	fmt.Fprintf(w, `{"type": "urn:ietf:params:acme:error:%s", "detail": "the test says %[1]s"}`, kind)
}

// RenewNow answers a request for renewal information with a window that has passed.
func RenewNow(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(w, `{"suggestedWindow": {"start": %q, "end": %q}}`,
		time.Now().Add(-2*time.Hour).Format(time.RFC3339), time.Now().Add(-time.Hour).Format(time.RFC3339))
}

func (ca *CA) serve(w http.ResponseWriter, r *http.Request) {
	request, err := io.ReadAll(r.Body)
	if err != nil {
		return // the client has gone
	}
	ca.mu.Lock()
	defer ca.mu.Unlock()
	ca.counts.Requests++
	if ca.intercept != nil && ca.intercept(w, r) {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute) // the request of a killed client counts too
	defer cancel()
	out := r.Clone(ctx)
	out.URL.Scheme = "http"
	out.URL.Host = ca.backend
	out.Body = io.NopCloser(bytes.NewReader(request))
	out.Header.Set("X-Forwarded-Proto", "https")
	resp, err := ca.conns.RoundTrip(out)
	var body []byte
	if err == nil {
		defer resp.Body.Close()
		body, err = io.ReadAll(resp.Body)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	ca.count(r.URL.Path, resp.StatusCode, request, body)
	maps.Copy(w.Header(), resp.Header)
	w.WriteHeader(resp.StatusCode)
	_, _ = w.Write(body) // the client may have gone
}

func (ca *CA) count(path string, status int, request, response []byte) {
	switch c := &ca.counts; {
	case bytes.Contains(response, []byte("error:badNonce")):
		c.BadNonces++
	case status >= http.StatusBadRequest:
	case path == PathNewAccount && status == http.StatusCreated:
		c.Accounts++
	case path == PathNewOrder:
		c.Orders++
		var jws struct{ Payload string }
		_ = json.Unmarshal(request, &jws) // Pebble has accepted it
		if payload, _ := base64.RawURLEncoding.DecodeString(jws.Payload); bytes.Contains(payload, []byte(`"replaces"`)) {
			c.Replacements++
		}
	case strings.HasPrefix(path, PathOrder) && bytes.Contains(response, []byte(`"invalid"`)):
		ca.invalid[path] = true
		c.InvalidOrders = len(ca.invalid)
	case strings.HasPrefix(path, PathChallenge):
		c.Validations++
	case strings.HasPrefix(path, PathFinalize):
		c.Certificates++
	}
}
