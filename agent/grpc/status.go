package grpc

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/holt-project/holt/internal/plaintext"
)

// Code is gRPC's status code.
type Code uint32

// The codes, in the order of their numbers.
const (
	OK Code = iota
	Canceled
	Unknown
	InvalidArgument
	DeadlineExceeded
	NotFound
	AlreadyExists
	PermissionDenied
	ResourceExhausted
	FailedPrecondition
	Aborted
	OutOfRange
	Unimplemented
	Internal
	Unavailable
	DataLoss
	Unauthenticated
)

const codeNames = "OK Canceled Unknown InvalidArgument DeadlineExceeded NotFound AlreadyExists PermissionDenied ResourceExhausted " +
	"FailedPrecondition Aborted OutOfRange Unimplemented Internal Unavailable DataLoss Unauthenticated"

func (c Code) String() string {
	if c > Unauthenticated {
		return fmt.Sprintf("Code(%d)", c)
	}
	return strings.Fields(codeNames)[c]
}

// Error is the status of a failed call.
type Error struct {
	Code    Code
	Message string
	// Answered is true if the server has sent this status. Otherwise the server may still be working on the call.
	Answered bool
}

// Errorf returns an Error, for example as the answer of a server.
func Errorf(code Code, format string, args ...any) error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// Error has the wording of the gRPC library, which users search for.
func (e *Error) Error() string {
	return fmt.Sprintf("rpc error: code = %s desc = %s", e.Code, e.Message)
}

// StatusOf returns the Error in err. Nil has the code OK, and other errors the code Unknown.
func StatusOf(err error) Error {
	if err == nil {
		return Error{}
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return *e
	}
	return Error{Code: Unknown, Message: err.Error()}
}

// maxStatusMessage keeps a server's message short enough for an Event and a log line.
const maxStatusMessage = 4 << 10

// readStatus returns the status of a response whose body was read. A response without a message has it among the headers.
func readStatus(response *http.Response) error {
	from := response.Trailer
	if from.Get("Grpc-Status") == "" {
		from = response.Header
	}
	code, err := strconv.ParseUint(from.Get("Grpc-Status"), 10, 32)
	switch {
	case err != nil && response.StatusCode == http.StatusNotFound:
		return &Error{Unimplemented, "the server answered with HTTP status " + response.Status, true}
	case err != nil:
		return Errorf(Unknown, "the server answered with HTTP status %s, and without a gRPC status", response.Status)
	case Code(code) == OK:
		return nil
	}
	message := from.Get("Grpc-Message")
	// A message with invalid escapes is used as it is.
	if decoded, err := url.PathUnescape(message); err == nil {
		message = decoded
	}
	return &Error{Code(code), plaintext.Truncate(message, maxStatusMessage), true}
}

func writeStatus(w http.ResponseWriter, err error) {
	status := StatusOf(err)
	w.Header().Set(http.TrailerPrefix+"Grpc-Status", strconv.Itoa(int(status.Code)))
	if status.Message != "" {
		w.Header().Set(http.TrailerPrefix+"Grpc-Message", url.PathEscape(status.Message))
	}
}
