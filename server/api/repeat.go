package api

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/holt-project/holt/fsm"
)

// If a leader dies before it responds, a write is retried at the next leader, but it must be applied only once. So the
// server that received the write gives it an ID. The ID is sent with every attempt and stored in the op, and fsm never
// applies an ID twice. That is enough, for these reasons:
//
//   - An old leader's entry either precedes the new leader's first entry or is never committed. The second attempt calls
//     Linearize before it looks for the ID, so it sees everything that old leaders can have committed.
//   - The first attempt's handler may still be running, either because only the connection broke or because its server
//     lost and regained the leadership. Its proposal has the same ID, so whichever proposal comes first in the log wins,
//     and the other one gets the same outcome.
//   - That handler could also propose the write after the second attempt has finished without a proposal, because a
//     precondition failed or nothing needed to change. So a repeated write spends its ID before it responds, by putting a
//     Void op into the log.
//   - fsm rejects an ID that is so old that it may have been forgotten. It knows the age from the log index that was
//     recorded before the first attempt.
//
// A deletecollection consists of many writes and has no ID. Repeating it deletes nothing that a single attempt could not
// have deleted, because each delete has the UID of an object that matched during the request. The response lists only
// the deletions of the last attempt.

// headerAttempt carries an attempt from the server that received the write to the leader.
const headerAttempt = "X-Holt-Attempt"

// attempt is one try of a write. The zero value is a write without an ID.
type attempt struct {
	request fsm.Request
	// repeated means that an earlier attempt was lost. That attempt may have been applied, or may still be.
	repeated bool
	// spent means that the log has an op with the ID, so no later attempt can be applied.
	spent bool
}

// newAttempt begins the write of a request. index is a position in the log that the server has applied.
func newAttempt(index uint64) attempt {
	a := attempt{request: fsm.Request{Since: index}}
	_, _ = rand.Read(a.request.ID[:]) // never fails, as its documentation says
	return a
}

func (a attempt) header() string {
	return fmt.Sprintf("%x %d %t", a.request.ID[:], a.request.Since, a.repeated)
}

func parseAttempt(header string) (attempt, error) {
	var a attempt
	fields := strings.Fields(header)
	if len(fields) != 3 {
		return a, badRequest("the %s header must have three fields, but is %q", headerAttempt, header)
	}
	invalid := func(err error) error { return badRequest("%s %q: %v", headerAttempt, header, err) }

	id, err := hex.DecodeString(fields[0])
	if err != nil {
		return attempt{}, invalid(err)
	}
	if len(id) != len(a.request.ID) {
		return attempt{}, invalid(hex.ErrLength)
	}
	copy(a.request.ID[:], id)
	if a.request.Since, err = strconv.ParseUint(fields[1], 10, 64); err != nil {
		return attempt{}, invalid(err)
	}
	if a.repeated, err = strconv.ParseBool(fields[2]); err != nil {
		return attempt{}, invalid(err)
	}
	return a, nil
}

func (a attempt) hasID() bool { return a.request.ID != fsm.RequestID{} }

// mayStartOver reports whether err proves that the request was not applied and never will be under this ID, so that it can
// start over with a new ID. If the ID was too old, that is certain only if there was no other attempt.
func (a attempt) mayStartOver(err error) bool {
	return errors.Is(err, fsm.ErrVoid) || (errors.Is(err, fsm.ErrForgotten) && !a.repeated)
}

// decidedError stops an attempt because an earlier attempt has already applied the request.
type decidedError struct{ fsm.Result }

func (e *decidedError) Error() string { return "an earlier attempt has already applied the request" }

// write makes one attempt at the write that r asks for. However many attempts there are, the write is applied at most once.
func (wr *writer) write(ctx context.Context, r *request) (response, error) {
	var res response
	// An error from recall skips the write. It is handled below, in the same way as an error from the write.
	err := wr.proposer.recall(ctx, r)
	if err == nil {
		res, err = wr.carryOutVerb(ctx, r)
	}
	// Whether this attempt succeeded or failed, a lost attempt must not be able to change the outcome afterward.
	earlierMayApply := r.attempt.repeated && r.attempt.hasID() && !r.attempt.spent
	if earlierMayApply && isFinal(err) {
		if spendErr := wr.proposer.spend(ctx, r); spendErr != nil {
			err = spendErr
		}
	}
	var done *decidedError
	if errors.As(err, &done) {
		return r.decided(done.Result)
	}
	return res, err
}

// asUnknownOutcome marks an error of a repeated write as an unknown outcome, because the failure of this attempt says nothing
// about earlier ones. Errors that the callers already handle are returned unchanged.
func asUnknownOutcome(err error) error {
	var done *decidedError
	if err == nil || errors.As(err, &done) || errors.Is(err, fsm.ErrForgotten) || isNotLeader(err) || isUnknown(err) {
		return err
	}
	return unknownError{err}
}

// isFinal reports whether err, which may be nil, is this attempt's own final outcome for the client.
func isFinal(err error) bool {
	var done *decidedError
	return !errors.As(err, &done) && !isNotLeader(err) && !isUnknown(err) &&
		!errors.Is(err, fsm.ErrForgotten) && !errors.Is(err, fsm.ErrVoid)
}

// decided returns the response of the attempt that was applied. If the store does not have that revision of the object any
// more, the response is a success Status.
func (r *request) decided(res fsm.Result) (response, error) {
	code := http.StatusOK
	if r.info.Verb == "create" || res.Earlier.Verb == fsm.Create { // an apply may have created the object
		code = http.StatusCreated
	}
	switch {
	case res.Object == nil, r.info.Verb == "create" && r.sub != nil:
		return response{code: code, value: successStatus(r, "")}, nil
	case r.info.Verb == "delete":
		return r.deleted(outcome{object: res.Object, removed: res.Earlier.Verb == fsm.Delete}), nil
	}
	return r.answer(code, res.Object)
}
