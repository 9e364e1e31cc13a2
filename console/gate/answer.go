package gate

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Errorf returns an error that Fail reports with the given HTTP status code.
func Errorf(code int, format string, args ...any) error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{Code: int32(code), Message: fmt.Sprintf(format, args...),
		Reason: metav1.StatusReason(strings.ReplaceAll(http.StatusText(code), " ", ""))}}
}

// Fail writes err as a Kubernetes Status. The status code is 503 unless err wraps a StatusError.
func Fail(w http.ResponseWriter, err error) {
	status := apierrors.NewServiceUnavailable("").Status()
	if known, ok := errors.AsType[*apierrors.StatusError](err); ok {
		status = known.Status()
	}
	status.Kind = "Status"
	status.APIVersion = "v1"
	status.Status = metav1.StatusFailure
	status.Message = err.Error()
	Answer(w, int(status.Code), status)
}

// Answer writes body as a JSON response with the given status code.
func Answer(w http.ResponseWriter, code int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(body) // fails only if the client has disconnected
}

// sandbox is a ResponseWriter that enforces the security headers. It sets them just before the response is sent, because an
// extension API server controls its own response headers and could otherwise override them.
type sandbox struct {
	http.ResponseWriter
	sent bool
}

func (s *sandbox) WriteHeader(code int) {
	h := s.Header()
	for name := range h {
		if name == "Set-Cookie" || strings.HasPrefix(name, "Access-Control-") {
			delete(h, name)
		}
	}
	h.Set("Content-Security-Policy", "sandbox; default-src 'none'; frame-ancestors 'none'")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
	s.sent = code >= http.StatusOK
	s.ResponseWriter.WriteHeader(code)
}

func (s *sandbox) begin() {
	if !s.sent {
		s.WriteHeader(http.StatusOK)
	}
}

func (s *sandbox) Write(p []byte) (int, error) {
	s.begin()
	return s.ResponseWriter.Write(p)
}

func (s *sandbox) FlushError() error {
	s.begin()
	return http.NewResponseController(s.ResponseWriter).Flush()
}

func (s *sandbox) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return http.NewResponseController(s.ResponseWriter).Hijack()
}

func (s *sandbox) Unwrap() http.ResponseWriter { return s.ResponseWriter }
