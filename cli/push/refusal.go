package push

import (
	"cmp"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"

	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
)

// ErrNotFound means that the servers have no such image or namespace.
var ErrNotFound = errors.New("not found")

// responseError is an error response from a server.
type responseError struct {
	status  int
	code    transport.ErrorCode
	message string
}

func (r responseError) Error() string { return r.message }

func (r responseError) Is(target error) bool {
	return target == ErrNotFound && r.status == http.StatusNotFound
}

// errorFromResponse converts a response to an error. It returns nil for a success.
func errorFromResponse(resp *http.Response, body []byte) error {
	status := resp.StatusCode
	if status < http.StatusMultipleChoices {
		return nil
	}
	var answer struct {
		Errors  [1]transport.Diagnostic
		Message string // of the API's Status
	}
	_ = json.Unmarshal(body, &answer) // a proxy may answer in any form
	first := answer.Errors[0]
	message := cmp.Or(first.Message, answer.Message, fmt.Sprintf("the server responded with %d %s", status, http.StatusText(status)))
	return responseError{status, first.Code, holtapi.Printable(fmt.Sprintf("%.2000s", message))}
}

// isFinal reports whether another attempt would fail in the same way.
func isFinal(err error) bool {
	if r, ok := errors.AsType[responseError](err); ok {
		// A restart loses an upload, and garbage collection may remove a blob before its manifest arrives. A retry fixes both.
		return !isTemporary(r.status) && r.code != transport.BlobUploadUnknownErrorCode && r.code != transport.ManifestBlobUnknownErrorCode
	}
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, unreadable := errors.AsType[*fs.PathError](err)
	return untrusted || unreadable || errors.Is(err, client.ErrLogin)
}

func isTemporary(status int) bool {
	switch status {
	case http.StatusRequestTimeout, http.StatusTooManyRequests:
		return true
	case http.StatusInsufficientStorage:
		return false
	}
	return status >= http.StatusInternalServerError
}
