package api

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/textproto"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/transport/fairness"
	"github.com/holt-project/holt/server/transport/forward"
)

// The values of forward.HeaderUndone.
const (
	undoneNotLeader = "not-leader" // certainly not applied by this attempt: the server is not the leader
	undoneLost      = "lost"       // it may have been applied
	undoneForgotten = "forgotten"  // not applied by this attempt: its ID is too old
	undoneVoid      = "void"       // not applied by any attempt: an attempt voided the ID, and its response was lost
)

// fromServer reports whether the TLS peer itself is a server of the cluster. A token, of whatever group, is not enough.
func fromServer(r *http.Request, u auth.User) bool {
	return r.TLS != nil && len(r.TLS.PeerCertificates) > 0 && r.Header.Get("Authorization") == "" && u.In(auth.ServersGroup)
}

// writes takes each write to the leader. If this server is the leader, it passes the write to the writer.
type writes struct {
	forwarder *forward.Forwarder
	writer    *writer
	bodies    split[*fairness.Quota]
	out       *responder
	timeout   requestTimeout
}

// serve carries out a write on the leader. If the leader changes or cannot be reached, it retries until the request times
// out or the leader is overdue. forwarded is set if the request came from another server.
func (s *writes) serve(w http.ResponseWriter, r *request, forwarded bool) {
	body, release, err := s.body(w, r, forwarded)
	if err != nil {
		s.out.fail(w, r.http, err)
		return
	}
	defer release()
	r.body = body
	if r.attempt, err = s.firstAttempt(r, forwarded); err != nil {
		s.out.fail(w, r.http, err)
		return
	}

	ctx, cancel := context.WithTimeout(r.http.Context(), s.timeout.of(r.query))
	defer cancel()
	var errForClient error // what the client gets if no retry succeeds
	failure := s.forwarder.OnLeader(ctx, forward.Job{
		Forwarded: forwarded,
		Here:      func() error { return s.writeHere(ctx, w, r) },
		There:     func(address string) error { return s.writeThere(ctx, w, r, address) },
		Retry: func(err error) bool {
			errForClient = s.prepareRetry(r, err)
			return !errors.Is(errForClient, fsm.ErrForgotten)
		},
	})
	switch {
	case failure == nil:
	case forwarded: // the forwarding server does the retrying
		w.Header().Set(forward.HeaderUndone, encodeUndone(failure.Last))
		s.out.fail(w, r.http, failure.Last)
	case isOutage(failure.Overdue) && !isUnknown(errForClient):
		s.out.fail(w, r.http, failure.Overdue)
	default:
		s.out.fail(w, r.http, errForClient)
	}
}

// prepareRetry sets up the attempt that follows one that failed with err. It returns what is known about the write so far.
func (s *writes) prepareRetry(r *request, err error) error {
	switch {
	case r.attempt.mayStartOver(err):
		r.attempt = s.startAttempt(r)
		return forward.ErrNoLeader
	case r.attempt.repeated || errors.Is(err, forward.ErrLost):
		r.attempt.repeated = true
		return unknownError{err}
	}
	return err
}

// body reads the body of a write, within the request's timeout. The caller must call release when it is done with the
// body.
func (s *writes) body(w http.ResponseWriter, r *request, forwarded bool) (body []byte, release func(), err error) {
	bodies := s.bodies.of(r.user)
	if forwarded { // the forwarding server has counted the body already
		bodies = fairness.NewQuota(fairness.Limits{Seats: maxBody + bodyStep, Share: maxBody + bodyStep})
	}
	control := http.NewResponseController(w)
	deadline := time.Now().Add(s.timeout.of(r.query)) // deadlines use the real clock, not Config.Now
	if err := control.SetReadDeadline(deadline); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return nil, nil, err
	}
	body, release, err = readBody(r.http, bodies, fairness.FlowOf(r.http.Context(), r.user))
	if err == nil {
		_ = control.SetReadDeadline(time.Time{}) // can only fail in the way that was ignored above
	}
	return body, release, err
}

// firstAttempt returns the attempt that the forwarding server sent. For a request that came straight from a client, it
// starts a new one.
func (s *writes) firstAttempt(r *request, forwarded bool) (attempt, error) {
	if h := r.http.Header.Get(headerAttempt); forwarded && h != "" {
		return parseAttempt(h)
	}
	return s.startAttempt(r), nil
}

// startAttempt starts a write under a new ID. A deletecollection gets no ID; repeat.go explains why.
func (s *writes) startAttempt(r *request) attempt {
	if r.info.Verb == "deletecollection" {
		return attempt{}
	}
	return newAttempt(s.writer.store.View().Index())
}

// encodeUndone returns the value of forward.HeaderUndone that passes err to the forwarding server. There, decodeUndone turns it
// back into an error.
func encodeUndone(err error) string {
	switch {
	case errors.Is(err, forward.ErrLost):
		return undoneLost
	case errors.Is(err, fsm.ErrForgotten):
		return undoneForgotten
	case errors.Is(err, fsm.ErrVoid):
		return undoneVoid
	}
	return undoneNotLeader
}

func decodeUndone(undone string) error {
	switch undone {
	case undoneNotLeader:
		return forward.ErrNoLeader
	case undoneForgotten:
		return fsm.ErrForgotten
	case undoneVoid:
		return fsm.ErrVoid
	}
	return forward.ErrLost
}

// writeHere makes one attempt on this server. It returns an error, and does not respond, if another attempt may succeed.
func (s *writes) writeHere(ctx context.Context, w http.ResponseWriter, r *request) error {
	r.warnings = nil
	res, err := s.writer.write(ctx, r)
	switch {
	case isNotLeader(err), errors.Is(err, fsm.ErrForgotten), errors.Is(err, fsm.ErrVoid):
		return err
	case isUnknown(err):
		return fmt.Errorf("%w: %w", forward.ErrLost, err)
	case err != nil:
		r.caller.report(true)
		s.out.fail(w, r.http, err)
	default:
		r.caller.report(false)
		s.out.send(w, r, res)
	}
	return nil
}

// writeThere is like writeHere, for the leader at the address.
func (s *writes) writeThere(ctx context.Context, w http.ResponseWriter, r *request, address string) error {
	header := http.Header{}
	for _, name := range []string{"Accept", "Accept-Encoding", "Content-Type", "User-Agent"} {
		if values := r.http.Header.Values(name); len(values) > 0 {
			header[name] = values
		}
	}
	if r.attempt.hasID() {
		header.Set(headerAttempt, r.attempt.header())
	}
	held := newBuffer()
	defer releaseBuffer(held)
	return s.forwarder.Send(ctx, w, &forward.Request{
		Address:        address,
		Method:         r.http.Method,
		URL:            r.http.URL,
		Header:         header,
		Body:           bytes.NewReader(r.body),
		Caller:         r.forwardedCaller(),
		AuditID:        r.id,
		AbortIfDeposed: true,
		Waiting: func(int, textproto.MIMEHeader) error { // the leader waits for a webhook
			r.caller.w.leaveSeat()
			return nil
		},
		Hold:   held,
		Accept: func(res *http.Response) error { return acceptResponse(w, r, res) },
	})
}

// acceptResponse passes the headers of the leader's response on, unless the response says that the write was not done.
func acceptResponse(w http.ResponseWriter, r *request, res *http.Response) error {
	if undone := res.Header.Get(forward.HeaderUndone); undone != "" {
		return decodeUndone(undone)
	}
	r.caller.takeAnnotations(res.Header)
	for name, values := range res.Header {
		if name != forward.HeaderAuditID && name != "Connection" && name != "Date" {
			w.Header()[name] = values
		}
	}
	return nil
}
