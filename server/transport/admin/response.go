package admin

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/server/consensus"
)

// Errors maps the errors of a handler to responses. The first match wins.
type Errors []struct {
	Err  error
	Code int
	// Advice is the next thing to do. It is empty if the error says that itself.
	Advice string
}

// commonErrors applies after a handler's own table. 503 promises that nothing has changed.
var commonErrors = Errors{
	{consensus.ErrUnknownOutcome, http.StatusGatewayTimeout, "check whether it has taken effect before you repeat it"},
	{consensus.ErrNoQuorum, http.StatusServiceUnavailable, "start or reconnect the servers that holt status shows as down"},
	{consensus.ErrClosed, http.StatusServiceUnavailable, "ask another server"},
	{consensus.ErrOverloaded, http.StatusServiceUnavailable, "try again later"},
	{consensus.ErrUnsupportedResource, http.StatusConflict, ""},
	{context.DeadlineExceeded, http.StatusGatewayTimeout, ""},
}

var reasons = map[int]metav1.StatusReason{
	http.StatusBadRequest:            metav1.StatusReasonBadRequest,
	http.StatusForbidden:             metav1.StatusReasonForbidden,
	http.StatusNotFound:              metav1.StatusReasonNotFound,
	http.StatusMethodNotAllowed:      metav1.StatusReasonMethodNotAllowed,
	http.StatusConflict:              metav1.StatusReasonConflict,
	http.StatusRequestEntityTooLarge: metav1.StatusReasonRequestEntityTooLarge,
	http.StatusMisdirectedRequest:    metav1.StatusReasonServiceUnavailable,
	http.StatusUnprocessableEntity:   metav1.StatusReasonInvalid,
	http.StatusInternalServerError:   metav1.StatusReasonInternalError,
	http.StatusServiceUnavailable:    metav1.StatusReasonServiceUnavailable,
	http.StatusGatewayTimeout:        metav1.StatusReasonTimeout,
}

// Respond responds with the result of an operation that only the leader can do. consensus.ErrNotLeader becomes 421, which
// makes package forward repeat the request on the next leader.
func (e Errors) Respond(w http.ResponseWriter, result any, err error) {
	switch {
	case err == nil:
		WriteJSON(w, http.StatusOK, result)
	case errors.Is(err, consensus.ErrNotLeader):
		WriteStatus(w, http.StatusMisdirectedRequest, err.Error())
	default:
		e.Write(w, err)
	}
}

// Write responds with the Status for err.
func (e Errors) Write(w http.ResponseWriter, err error) {
	if tooLarge(err) {
		WriteStatus(w, http.StatusRequestEntityTooLarge, err.Error())
		return
	}
	for _, known := range slices.Concat(e, commonErrors) {
		if errors.Is(err, known.Err) {
			message := err.Error()
			_, isOutage := errors.AsType[*consensus.OutageError](err) // it has its own advice
			if known.Advice != "" && !isOutage {
				message += ": " + known.Advice
			}
			WriteStatus(w, known.Code, message)
			return
		}
	}
	WriteStatus(w, http.StatusInternalServerError, err.Error())
}

func tooLarge(err error) bool {
	var large *http.MaxBytesError
	return errors.As(err, &large)
}

// WriteStatus responds with a failure in the API's format.
func WriteStatus(w http.ResponseWriter, code int, message string) {
	WriteJSON(w, code, metav1.Status{TypeMeta: metav1.TypeMeta{Kind: "Status", APIVersion: "v1"}, Status: metav1.StatusFailure,
		Message: message, Reason: reasons[code], Code: int32(code)})
}

// WriteJSON responds with v.
func WriteJSON(w http.ResponseWriter, code int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(v) // a client that went away needs no answer
}
