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
	"github.com/holt-project/holt/internal/holtapi/fielddiff"
)

// ErrNotFound means that the servers have no such image or namespace.
var ErrNotFound = errors.New("not found")

var errOldServer = errors.New("the server is too old to keep images: run holt upgrade, or use holt image import on each node")

// refusal is a server's answer with an error.
type refusal struct {
	status  int
	code    transport.ErrorCode
	message string
}

func (r refusal) Error() string { return r.message }

func (r refusal) Is(target error) bool {
	return target == ErrNotFound && r.status == http.StatusNotFound
}

// answerError returns nil for a success.
func answerError(resp *http.Response, body []byte) error {
	status := resp.StatusCode
	if status < http.StatusMultipleChoices {
		return nil
	}
	if (status == http.StatusNotFound || status == http.StatusForbidden) && resp.Header.Get("Docker-Distribution-Api-Version") == "" {
		return errOldServer
	}
	var answer struct {
		Errors  [1]transport.Diagnostic
		Message string // of the API's Status
	}
	_ = json.Unmarshal(body, &answer) // a proxy may answer in any form
	first := answer.Errors[0]
	message := cmp.Or(first.Message, answer.Message, fmt.Sprintf("the server answers %d %s", status, http.StatusText(status)))
	return refusal{status, first.Code, fielddiff.Printable(fmt.Sprintf("%.2000s", message))}
}

// isFinal reports whether another attempt would fail in the same way.
func isFinal(err error) bool {
	if r, ok := errors.AsType[refusal](err); ok {
		// A restart loses an upload, and a collection may remove a blob before its manifest arrives.
		return !isTemporary(r.status) && r.code != transport.BlobUploadUnknownErrorCode && r.code != transport.ManifestBlobUnknownErrorCode
	}
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, unreadable := errors.AsType[*fs.PathError](err)
	return untrusted || unreadable || errors.Is(err, errOldServer) || errors.Is(err, client.ErrLogin)
}

func isTemporary(status int) bool {
	return status == http.StatusRequestTimeout || status == http.StatusTooManyRequests ||
		status >= http.StatusInternalServerError && status != http.StatusInsufficientStorage
}
